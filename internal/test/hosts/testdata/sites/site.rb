# frozen_string_literal: true

# A site for sites_rig_test.go, which describes its pages.

require 'date'
require 'webrick'
require_relative '../../../../../examples/ruby/cloakroom'

cloakroom = Cloakroom.new(ENV.fetch('CLOAKROOM_ADDR'), ENV.fetch('CLOAKROOM_TOKEN'))
pages = {
  '/about' => ->(_) { 'about' },
  '/names' => ->(form) { cloakroom.names(form['ids'], index: form['index']) },
  '/sign-up' => ->(form) { cloakroom.sign_up(form['fields'], form['key']) { |id| id } },
  '/claim' => ->(form) { cloakroom.claim(form['ids']) },
  '/log-in' => ->(form) { cloakroom.find_by_email(form['email']) },
  '/read' => ->(form) { cloakroom.read(form['id'], form['fields']) },
  '/edit' => ->(form) { cloakroom.edit(form['id'], form['version'], form['fields']) },
  '/save-again' => lambda do |form|
    cloakroom.read(form['id'], form['fields']) => { version:, fields: }
    cloakroom.edit(form['id'], version, fields.merge('born' => Date.iso8601(fields['born'])))
  end,
  '/erase' => ->(form) { cloakroom.schedule_erasure(form['id']) }
}

host, port = ENV.fetch('LISTEN').split(':')
no_delay = ->(socket) { socket.setsockopt(:TCP, :NODELAY, true) }
server = WEBrick::HTTPServer.new(BindAddress: host, Port: port, AccessLog: [], AcceptCallback: no_delay)
server.mount_proc('/') do |request, response|
  form = JSON.parse(request.body.b.gsub('INVALID', "Secret\xff".b))
  response.body = JSON.generate(result: pages.fetch(request.path).call(form))
rescue Cloakroom::Error => e
  dump = [cloakroom, e, e.full_message].inspect
  response.body = JSON.generate(error: { type: e.type, fields: e.fields, pseudonym: e.pseudonym, dump: })
end
server.start
