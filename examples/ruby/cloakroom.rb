# frozen_string_literal: true

# Copy this file into your site. docs/use/php-ruby-java.md explains it. It needs Ruby 3.1.

require 'json'
require 'net/http'
require 'openssl'
require 'securerandom'
require 'timeout'

# Calls Cloakroom through the proxy beside the site. Threads may share it. No error and no log line holds a value or the token.
class Cloakroom
  PAGE_SECONDS = 1
  CALL_SECONDS = 13 # lets the proxy try a second node
  ERASE_SECONDS = 45
  BROKEN = [IOError, SystemCallError, SocketError, Timeout::Error, Net::HTTPBadResponse, OpenSSL::SSL::SSLError].freeze

  # A failed call. `fields` are those that the visitor must correct. It has a pseudonym if a sign-up failed after its row was committed.
  class Error < StandardError
    attr_reader :type, :fields, :pseudonym

    def initialize(type, fields = [], pseudonym = nil)
      super("Cloakroom: #{type}")
      @type = type
      @fields = fields
      @pseudonym = pseudonym
    end
  end

  def initialize(url, token, logger: Kernel)
    @url = URI(url)
    @token = token.strip
    @logger = logger
  end

  def inspect = "#<Cloakroom #{@url}>"

  # Returns a hash with a name or a label for each id, within a second. With the index of an edit, it sees that edit.
  def names(ids, index: nil)
    people = resolve(ids.select { |id| pseudonym?(id) }.uniq, index)
    ids.to_h do |id|
      label = pseudonym?(id) ? "Customer #{id[0, 4].downcase}" : 'Customer'
      [id, people.dig(id, 'display_name') || label]
    end
  end

  # Stores a person, and returns what the block returns for their pseudonym. `key` is random for each rendered form.
  # The block stores the row, and may run twice with one pseudonym.
  def sign_up(fields, key)
    raise Error, 'short-key' if key.to_s.bytesize < 16

    body = encode(fields: fields.to_h.transform_keys(&:to_s).sort.to_h, provisional: true) # equal forms must give equal bytes
    person, = call('POST', '/v1/subjects', body, { 'Idempotency-Key' => OpenSSL::HMAC.hexdigest('SHA256', key, body) })
    row = yield person['id']
    claim_one(person['id'])
    row
  end

  # Keeps up to 1,000 provisional people. Returns the lists claimed, value_taken, missing and unavailable.
  def claim(ids)
    return %w[claimed value_taken missing unavailable].to_h { |list| [list, []] } if ids.empty?

    call('POST', '/v1/subjects/claim', encode(ids:)).first
  end

  # Returns the pseudonym that has this address, or nil if nobody has it. An outage raises.
  def find_by_email(email)
    return if email.to_s.b.strip.empty?

    body = encode(field: 'email', equals: email)
    found, = call('POST', '/v1/search', body, { 'Cloakroom-Purpose' => 'login', 'Cloakroom-Consistency' => 'linearizable' })
    raise Error, 'unavailable' if found['ids'].empty? && !found['complete']
    raise Error, 'ambiguous' if found['ids'].size > 1

    found['ids'].first
  end

  # Reads a person for an edit form. An empty field is nil. A withheld field is left out, because it may have a value.
  def read(id, fields)
    headers = { 'Cloakroom-Consistency' => 'linearizable' }
    person, response = call('GET', "#{path(id)}?#{URI.encode_www_form(fields: fields.join(','))}", nil, headers)
    withheld = response['Cloakroom-Withheld'].to_s.split(',')
    visible = withheld.include?('*') ? [] : fields.map(&:to_s) - withheld
    { version: person['version'], fields: visible.to_h { |field| [field, nil] }.merge(person['fields']) }
  end

  # Stores the changed fields, with nil for a cleared one. Returns the index for the next page, or nil if nothing changed.
  def edit(id, version, changes)
    return if changes.empty?

    headers = { 'If-Match' => %("#{version}"), 'Idempotency-Key' => SecureRandom.hex(16) }
    _, response = call('PATCH', path(id), encode(fields: changes.to_h), headers)
    response['Cloakroom-Index']
  end

  # Hides the person now, and erases them after the delay. It can take 30 seconds after a node has died.
  def schedule_erasure(id)
    call('POST', "#{path(id)}/erasure", '', deadline: now + ERASE_SECONDS)
    nil
  end

  private

  def resolve(ids, index)
    people = {}
    deadline = now + PAGE_SECONDS
    headers = { 'Cloakroom-Page' => 'true', 'Cloakroom-Index' => index.to_s }.reject { |_, value| value.empty? }
    ids.each_slice(1000) do |chunk|
      body = encode(ids: chunk, fields: ['display_name'], partial: true, partial_budget: true)
      answer, = call('POST', '/v1/resolve', body, headers, deadline:, attempts: 1)
      people.update(answer['subjects'])
      @logger.warn('Cloakroom: showing labels: budget') if answer['over_budget']&.any?
    end
    people
  rescue Error => e
    @logger.warn("Cloakroom: showing labels: #{e.type}")
    people
  end

  def claim_one(id)
    lists = claim([id])
    raise Error.new('value-taken', ['email']) if lists['value_taken'] == [id]
    raise Error, 'not-found' if lists['missing'] == [id]
    raise Error, 'unavailable' unless lists['claimed'] == [id]
  rescue Error => e
    raise Error.new(e.type, e.fields, id)
  end

  # Only a broken connection or a 504 is tried again. After a 503, the proxy has tried the nodes, and waiting would hold a worker.
  def call(method, path, body, headers = {}, deadline: now + CALL_SECONDS, attempts: 2)
    headers = { 'Cloakroom-Purpose' => 'display' }.merge(headers) # under a grant with purposes, writes need one too
    headers = headers.merge('Authorization' => "Bearer #{@token}", 'Content-Type' => 'application/json')
    raise Error, 'malformed' if headers.values.any? { |value| value.b.match?(/[^ -~]/) }

    attempts.times do
      response = attempt(method, path, body, headers, deadline - now)
      return [decode(response.code.to_i, response.body.to_s), response] if response && response.code != '504'
    end
    raise Error, 'unavailable'
  end

  def attempt(method, path, body, headers, seconds)
    return unless seconds.positive?

    http = Net::HTTP.new(@url.hostname, @url.port, nil) # nil ignores http_proxy
    http.use_ssl = @url.scheme == 'https'
    http.max_retries = 0
    Timeout.timeout(seconds) { http.send_request(method, path, body, headers) } # read_timeout would begin anew with each byte
  rescue *BROKEN
    nil
  end

  def decode(status, text)
    case parse(text)
    in Hash => answer if status < 300
      answer
    in Hash => problem if problem['type'].to_s.start_with?('/problems/')
      raise Error.new(problem['type'].delete_prefix('/problems/'), problem['faults'].to_a.filter_map { |fault| fault['field'] })
    else
      raise Error, (300..499).cover?(status) ? "status-#{status}" : 'unavailable'
    end
  end

  def parse(text)
    JSON.parse(text)
  rescue JSON::ParserError # its message quotes the answer
    nil
  end

  def encode(body)
    JSON.generate(body)
  rescue JSON::GeneratorError, EncodingError
    raise Error, 'invalid-utf8', cause: nil
  end

  def path(id) = pseudonym?(id) ? "/v1/subjects/#{id}" : raise(Error, 'malformed-id')
  def pseudonym?(id) = id.is_a?(String) && id.b.match?(/\A\h{8}(-\h{4}){3}-\h{12}\z/)
  def now = Process.clock_gettime(Process::CLOCK_MONOTONIC)
end
