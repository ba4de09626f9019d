# Checks examples/elixir and the blocks of docs/use/elixir.md, which TestIntegrationElixirGuideCodeRunsAgainstARealNode has saved in the current folder.
{:ok, _} = Application.ensure_all_started([:inets, :ssl])
Application.put_all_env(Config.Reader.read!("config/runtime.exs"))
{_, []} = Code.with_diagnostics(fn -> Code.compile_file("cloakroom.ex") end)
:ok = Shop.Cloakroom.start()
ExUnit.start(capture_log: true)

defmodule GuideTest do
  use ExUnit.Case
  import ExUnit.CaptureLog
  import Shop.Cloakroom

  setup do
    config = Application.fetch_env!(:shop, Shop.Cloakroom)
    on_exit(fn -> Application.put_env(:shop, Shop.Cloakroom, config) end)
    :persistent_term.erase(Shop.Cloakroom)
    :ok
  end

  defp env(name), do: System.fetch_env!(name)
  defp configure(changes), do: Application.put_env(:shop, Shop.Cloakroom, Keyword.merge(Application.get_env(:shop, Shop.Cloakroom), changes))
  defp names(ids), do: for({_, name} <- with_names(Enum.map(ids, &%{pseudonym: &1})), do: name)
  defp label(id), do: "Customer " <> binary_part(id, 0, 4)
  defp key, do: Base.encode16(:crypto.strong_rand_bytes(16))
  defp person(mailbox), do: %{"display_name" => "Zoë Secret", "email" => mailbox <> "@example.org"}

  # Serves one answer for each connection, and reports each request. After the last answer it hangs.
  defp mock(answers, ip \\ {127, 0, 0, 1}) do
    {:ok, listener} = :gen_tcp.listen(0, [:binary, active: false, ip: ip])
    {:ok, port} = :inet.port(listener)
    test = self()

    spawn_link(fn ->
      for answer <- answers ++ [nil], {:ok, socket} <- [:gen_tcp.accept(listener)] do
        {:ok, request} = :gen_tcp.recv(socket, 0)
        send(test, {:request, request})
        if answer, do: :gen_tcp.send(socket, answer), else: :gen_tcp.recv(socket, 0)
        :gen_tcp.close(socket)
      end
    end)

    URI.to_string(%URI{scheme: "http", host: "#{:inet.ntoa(ip)}", port: port})
  end

  defp answer(status, body, headers \\ ""), do: "HTTP/1.1 #{status} X\r\nconnection: close\r\n#{headers}content-length: #{byte_size(body)}\r\n\r\n#{body}"

  test "the example runs" do
    Code.eval_file("iex")
  end

  test "who has objected keeps her name and login, and the other two get labels" do
    [nora, ivo, mia] = Enum.map(~w(OBJECTED RESTRICTED LEAVING), &env/1)
    assert names([nora, ivo, mia, nil, <<255>>, String.upcase(nora)]) == ["Nora Berg", label(ivo), label(mia), "Customer", "Customer", "Nora Berg"]
    assert find_by_email("nora@example.org") == {:ok, nora}
    for email <- ["ivo@example.org", "mia@example.org", "", "nonsense"], do: assert(find_by_email(email) == {:ok, nil})
    assert sign_up(person("ivo"), key(), &{:ok, &1}) == {:error, %{type: "value-taken", fields: ["email"]}}
  end

  test "a node can have an IPv6 address" do
    id = env("OBJECTED")
    configure(nodes: [mock([answer(200, ~s({"subjects":{"#{id}":{"display_name":"Ada"}}}))], {0, 0, 0, 0, 0, 0, 0, 1})])
    assert names([id]) == ["Ada"]
    assert_received {:request, request}
    assert request =~ "host: [::1]:"
  end

  test "a list may be empty, or longer than one request" do
    unknown = for n <- 1000..3000, do: "63b6f1de-8c3f-4a1e-9d7a-0f6f3c1b#{n}"
    assert Enum.dedup(names(unknown ++ [env("OBJECTED")])) == ["Customer 63b6", "Nora Berg"]
    assert names([]) == []
  end

  test "300 visitors who submit twice at once get 300 rows" do
    rows = :ets.new(:rows, [:public])
    commit = fn id -> {:ok, tap(id, &:ets.insert(rows, {&1}))} end

    twice = fn n ->
      key = key()
      Task.await_many(for(_ <- 1..2, do: Task.async(fn -> sign_up(person("twice#{n}"), key, commit) end)), :infinity)
    end

    for {:ok, both} <- Task.async_stream(1..300, twice, max_concurrency: 8, timeout: :infinity), do: assert([{:ok, id}, {:ok, id}] = both)
    assert :ets.info(rows, :size) == 300
  end

  test "a failed commit leaves the address free for the same, the corrected and another form" do
    for {mailbox, changes, other} <- [{"same", %{}, nil}, {"corrected", %{"display_name" => "Zoe"}, nil}, {"other", %{}, key()}] do
      key = key()
      assert sign_up(person(mailbox), key, fn _ -> {:error, :rollback} end) == {:error, :rollback}
      assert_raise RuntimeError, fn -> sign_up(person(mailbox), key, fn _ -> raise "down" end) end
      assert {:ok, id} = sign_up(Map.merge(person(mailbox), changes), other || key, &{:ok, &1})
      assert find_by_email(mailbox <> "@example.org") == {:ok, id}
    end
  end

  test "the loser of a race gets its pseudonym" do
    commit = fn id ->
      send(self(), {:loser, id})
      {:ok, _} = sign_up(person("race"), key(), &{:ok, &1})
    end

    assert {:error, %{type: "value-taken", fields: ["email"], pseudonym: id}} = sign_up(person("race"), key(), commit)
    assert_received {:loser, ^id}
  end

  test "the form of a deleted person commits no row" do
    key = key()
    {:ok, id} = sign_up(person("gone"), key, &{:ok, &1})
    for _ <- 1..2, do: assert({:ok, _} = schedule_erasure(id))
    assert {:error, %{type: "erased"}} = sign_up(person("gone"), key, fn _ -> flunk("committed") end)
  end

  test "bad input gives errors without values" do
    for key <- [nil, "short"], do: assert_raise(ArgumentError, fn -> sign_up(person("a"), key, &{:ok, &1}) end)
    assert sign_up(%{email: "Secret"}, key(), &{:ok, &1}) == {:error, %{type: "schema", fields: ["email"]}}
    for value <- ["Secret" <> <<255>>, {"Secret"}], do: assert(find_by_email(value) == {:error, %{type: "malformed", fields: []}})
    assert {:error, %{type: "malformed-id"}} = schedule_erasure("../claim")
  end

  test "TLS refuses another CA, host name and IP address" do
    nora = env("OBJECTED")
    [node] = Application.get_env(:shop, Shop.Cloakroom)[:nodes]
    :inet_db.set_lookup([:file])
    :inet_db.add_host({127, 0, 0, 1}, [~c"localhost", ~c"wrong.test"])
    configure(nodes: [String.replace(node, "127.0.0.1", "localhost")])
    assert names([nora]) == ["Nora Berg"]

    for {changes, alert} <- [
          {[nodes: [String.replace(node, "127.0.0.1", "wrong.test")]], "hostname_check_failed"},
          {[nodes: [env("OTHER_IP")]], "hostname_check_failed"},
          {[nodes: [node], ca_file: "other-ca.pem"], "Unknown CA"}
        ] do
      :ok = :inets.stop(:httpc, Shop.Cloakroom)
      :ok = Shop.Cloakroom.start()
      configure(changes)
      assert capture_log(fn -> assert names([nora]) == [label(nora)] end) =~ alert
    end
  end

  test "a failing node gives labels, or the next node's answer, and no secret in the log" do
    nora = env("OBJECTED")
    busy = answer(503, "", "retry-after: 1\r\n")

    for answers <- [[], [""], ["Secret\r\n\r\n"], [answer(200, ~s({"Secret))], [answer(200, "{}")], [answer(502, "<html>")], [busy], [answer(307, "", "location: /\r\n")]] do
      configure(nodes: [mock(answers)], timeout: 200)
      log = capture_log(fn -> assert names([nora]) == [label(nora)] end)
      assert log =~ "showing labels"
      refute log =~ "Secret" or log =~ env("CLOAKROOM_TOKEN")
      assert_receive {:request, _}, 10_000
      refute_received {:request, _}
    end

    configure(nodes: [env("DOWN"), mock([busy]), env("CLOAKROOM_ADDR")], timeout: nil)
    for _ <- 1..2, do: assert(names([nora]) == ["Nora Berg"])
    assert_received {:request, _}
    refute_received {:request, _}
  end

  test "a sign-up repeats its deposit and its claim, but not a refusal" do
    claim = &answer(200, JSON.encode!(Map.put(%{claimed: [], unavailable: []}, &1, ["id"])))
    configure(nodes: [mock([answer(504, ""), answer(201, ~s({"id":"id"})), claim.(:unavailable), answer(429, ~s({"type":"/problems/rate"}))])])
    assert sign_up(person("a"), key(), &{:ok, &1}) == {:error, %{type: "rate", fields: [], pseudonym: "id"}}
    assert_received {:request, deposit}
    assert_received {:request, ^deposit}
    configure(nodes: [mock([answer(503, "", "retry-after: 60\r\n")])])
    assert {:error, %{type: "unavailable"}} = find_by_email("a@example.org")
  end

  test "a crash of a connection logs no request" do
    configure(nodes: [mock([])])
    handlers = fn -> for {_, pid, _, _} <- Supervisor.which_children(:httpc_handler_sup), do: pid end
    before = handlers.()

    log =
      capture_log(fn ->
        page = Task.async(fn -> names([env("OBJECTED")]) end)
        assert_receive {:request, _}, 10_000
        [handler] = handlers.() -- before
        ref = Process.monitor(handler)
        :sys.terminate(handler, :crash)
        assert_receive {:DOWN, ^ref, _, _, _}, 10_000
        assert ["Customer " <> _] = Task.await(page, 10_000)
      end)

    refute log =~ "terminating" or log =~ env("CLOAKROOM_TOKEN")
  end
end
