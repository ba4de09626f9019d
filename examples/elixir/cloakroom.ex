# Copy this file to lib/shop/cloakroom.ex. docs/use/elixir.md explains it.
defmodule Shop.Cloakroom do
  @moduledoc "Calls Cloakroom. No error and no log line holds a value or the token."
  require Logger

  @type error :: {:error, %{:type => String.t(), :fields => [String.t()], optional(:pseudonym) => String.t()}}

  @spec start() :: :ok
  def start do
    # Its own profile shares no connection with code that does not verify certificates.
    {:ok, _} = :inets.start(:httpc, profile: __MODULE__)
    :logger.add_primary_filter(__MODULE__, {&__MODULE__.hide_requests/2, nil})
    :httpc.set_options([max_sessions: 32, max_keep_alive_length: 0, ipfamily: :inet6fb4], __MODULE__)
  end

  @doc "A log filter. The crash report of an :httpc process would print the token and the body."
  @spec hide_requests(:logger.log_event(), nil) :: :stop | :ignore
  def hide_requests(_event, nil) do
    if match?({m, _, _} when m in [:httpc_handler, :httpc_manager], Process.get(:"$initial_call")), do: :stop, else: :ignore
  end

  @doc "Pairs each row with the name for its `pseudonym`, or with a label if there is none."
  @spec with_names([row]) :: [{row, String.t()}] when row: map()
  def with_names(rows) do
    ids = for %{pseudonym: id} <- rows, uuid?(id), uniq: true, do: id
    people = for chunk <- Enum.chunk_every(ids, 1000), person <- resolve(chunk), into: %{}, do: person

    for %{pseudonym: id} = row <- rows do
      label = if uuid?(id), do: "Customer " <> String.downcase(binary_part(id, 0, 4)), else: "Customer"
      {row, people[id]["display_name"] || label}
    end
  end

  @doc "Stores a person. `key` is random for each rendered form. `commit` may run twice with one pseudonym."
  @spec sign_up(map(), String.t(), (String.t() -> {:ok, row} | failure)) :: {:ok, row} | failure | error when row: var, failure: var
  def sign_up(fields, key, commit) do
    if not is_binary(key) or byte_size(key) < 16, do: raise(ArgumentError, "the form's key needs 16 characters")

    with {:ok, body} <- encode(%{fields: fields, provisional: true}),
         mac = Base.encode16(:crypto.mac(:hmac, :sha256, key, body), case: :lower),
         {:ok, %{"id" => id}} <- post("/v1/subjects", body, [{~c"idempotency-key", mac}]),
         {:ok, row} <- commit.(id) do
      case claim([id]) do
        {:ok, %{"claimed" => [_]}} -> {:ok, row}
        {:ok, %{"value_taken" => [_]}} -> {:error, %{type: "value-taken", fields: ["email"], pseudonym: id}}
        {:ok, _missing} -> {:error, %{type: "erased", fields: [], pseudonym: id}}
        {:error, error} -> {:error, Map.put(error, :pseudonym, id)}
      end
    end
  end

  @doc "Keeps up to 1,000 provisional people."
  @spec claim([String.t()]) :: {:ok, %{String.t() => [String.t()]}} | error
  def claim(ids), do: with({:ok, body} <- encode(%{ids: ids}), do: post("/v1/subjects/claim", body))

  @doc "Returns the pseudonym that has this address, or nil if nobody has it."
  @spec find_by_email(String.t()) :: {:ok, String.t() | nil} | error
  def find_by_email(""), do: {:ok, nil}

  def find_by_email(email) do
    with {:ok, body} <- encode(%{field: "email", equals: email, purpose: "login"}),
         {:ok, found} <- post("/v1/search", body, [{~c"cloakroom-consistency", "linearizable"}]) do
      case found do
        %{"ids" => [id]} -> {:ok, id}
        %{"ids" => [], "complete" => true} -> {:ok, nil}
        _ -> error("unavailable")
      end
    end
  end

  @doc "Hides the person now, and erases them after the delay."
  @spec schedule_erasure(String.t()) :: {:ok, map()} | error
  def schedule_erasure(id), do: if(uuid?(id), do: post("/v1/subjects/#{id}/erasure", ""), else: error("malformed-id"))

  defp resolve(ids) do
    {:ok, body} = encode(%{ids: ids, fields: ["display_name"], purpose: "display", partial: true, partial_budget: true})

    case post("/v1/resolve", body, [], 1) do
      {:ok, %{"subjects" => people} = answer} ->
        if answer["over_budget"] not in [nil, []], do: Logger.warning("Cloakroom: showing labels: budget")
        people

      {_, failure} ->
        Logger.warning("Cloakroom: showing labels: #{failure[:type]}")
        %{}
    end
  end

  # Every call of this module is safe to repeat. A round asks each node once, the one that answered last first.
  defp post(path, body, headers \\ [], rounds \\ 3) do
    last = :persistent_term.get(__MODULE__, nil)

    result =
      Enum.reduce_while(Enum.sort_by(config(:nodes), &(&1 != last)), {:retry, 1}, fn node, {:retry, pause} ->
        case attempt(node <> path, body, headers) do
          {:retry, seconds} -> {:cont, {:retry, max(pause, seconds)}}
          answer -> {:halt, tap(answer, fn _ -> :persistent_term.put(__MODULE__, node) end)}
        end
      end)

    case result do
      {:retry, pause} when rounds > 1 and pause <= 5 ->
        Process.sleep(pause * 1000)
        post(path, body, headers, rounds - 1)

      {:retry, _} -> error("unavailable")
      answer -> answer
    end
  end

  defp attempt(url, body, headers) do
    token = config(:token_file) |> File.read!() |> String.trim()
    tls = [verify: :verify_peer, cacertfile: config(:ca_file)]
    options = [ssl: tls, connect_timeout: 1500, timeout: config(:timeout) || 6000, autoredirect: false, autoretry: 0]
    request = {url, [{~c"authorization", "Bearer " <> token} | headers], ~c"application/json", body}

    try do
      {:ok, {{_, status, _}, headers, text}} = :httpc.request(:post, request, options, [body_format: :binary, ipv6_host_with_brackets: true], __MODULE__)
      retry = {:retry, List.to_integer(:proplists.get_value(~c"retry-after", headers, ~c"1"))}

      case {status, JSON.decode(text)} do
        {200, {:ok, %{"claimed" => _, "unavailable" => [_ | _]}}} -> retry
        {_, {:ok, %{} = answer}} when status in 200..299 -> {:ok, answer}
        _ when status in 200..299 or status in 502..504 -> retry
        {_, {:ok, %{"type" => "/problems/" <> type} = p}} -> error(type, for(%{"field" => f} <- p["faults"] || [], do: f))
        _ -> error("status-#{status}")
      end
    catch
      # The reason can hold the request or a part of the answer.
      _, _ -> {:retry, 1}
    end
  end

  # Sorted keys give equal bytes on every machine, which the Idempotency-Key needs.
  defp encode(term) do
    {:ok, JSON.encode!(term, &sorted/2)}
  rescue
    _ -> error("malformed")
  end

  defp sorted(map, next) when is_non_struct_map(map), do: :json.encode_key_value_list(Enum.sort(map), next)
  defp sorted(value, next), do: JSON.protocol_encode(value, next)
  defp uuid?(id), do: is_binary(id) and id =~ ~r/\A[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\z/i
  defp config(key), do: Application.fetch_env!(:shop, __MODULE__)[key]
  defp error(type, fields \\ []), do: {:error, %{type: type, fields: fields}}
end
