import asyncio
import json
import tempfile
import threading
import traceback
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from contextvars import ContextVar, copy_context
from pathlib import Path
from unittest.mock import patch

from fakes import ID, Case, answer, everyone_is_ada, problem, silent, stored, until

from cloakroom import AsyncCloakroom, CacheOptions

refuse = problem(401, "unauthenticated")


def tokens(node, method="PATCH"):
    return [request.headers["Authorization"].split()[1] for request in node.requests if request.method == method]


class Tokens(Case):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.file = Path(folder.name, "token")
        self.file.write_bytes(b"\xef\xbb\xbfold\r\n")

    def replace(self, text):
        return lambda handler: (self.file.write_text(text), refuse(handler))

    def test_a_file_is_followed_and_may_be_empty_or_missing_for_a_while(self):
        node = self.fake(stored)
        with patch("time.monotonic", return_value=0) as now:
            client = self.connect(node, token=None, token_file=self.file)
            for change in lambda: self.file.write_text(""), self.file.unlink, lambda: self.file.write_text("new\n"):
                change()
                now.return_value += 1
                client.update(ID, {})
        self.assertEqual(tokens(node), ["old", "old", "new"])

    def test_a_call_is_repeated_once_if_the_file_is_replaced_in_mid_request(self):
        node = self.fake(self.replace("new"), self.replace("newer"))
        error = self.failure(self.connect(node, token=None, token_file=self.file).update, ID, {})
        self.assertEqual((error.code, error.outcome_unknown, tokens(node)), ("unauthenticated", False, ["old", "new"]))

    def test_the_stream_follows_the_file(self):
        node = self.fake(lambda h: (self.replace("new") if h.command == "GET" else everyone_is_ada)(h))
        errors = []
        cache = CacheOptions(silence=60)
        self.connect(node, token=None, token_file=self.file, cache=cache, on_error=errors.append).name(ID)
        until(lambda: errors)
        self.assertEqual(tokens(node, "GET")[:2], ["old", "new"])

    def test_a_token_that_has_not_changed_is_not_sent_again(self):
        node = self.fake(refuse)
        self.assertEqual(self.failure(self.connect(node, token=lambda: "same\n").update, ID, {}).status, 401)
        self.assertEqual(tokens(node), ["same"])

    def test_a_function_that_fails_or_hangs_ends_the_call_and_is_not_quoted(self):
        node, secret = self.fake(stored), "s3cret"
        for token in lambda: secret + "\nx", lambda: json.loads(secret), lambda: int(secret), lambda: silent(0):
            error = self.failure(self.connect(node, token=token).get, ID)
            self.assertEqual((error.code, error.__context__), ("no-token", None))
            self.assertNotIn(secret, "".join(traceback.format_exception(error)))
        with self.assertRaisesRegex(ValueError, "^token_file is not usable: FileNotFoundError$"):
            self.connect(node, token=None, token_file=secret)
        release = threading.Event()
        self.addCleanup(release.set)
        hanging = self.connect(node, token=release.wait, read_timeout=0.02)
        self.assertEqual(self.failure(hanging.get, ID).code, "unreachable")
        self.assertLessEqual({request.path for request in node.requests}, {"/readyz"})

    def test_no_token_is_sent_only_when_told_so(self):
        node = self.fake(everyone_is_ada, everyone_is_ada, refuse)
        client = self.connect(node, token=None, no_token=True)
        self.assertEqual([client.name(ID), client.name(ID)], ["Ada", "Ada"])  # on a new and on an open connection
        self.assertEqual(self.failure(client.update, ID, {}).code, "unauthenticated")
        self.assertEqual([request.headers["Authorization"] for request in node.requests], [None] * 3)
        for options in {"token": None}, {"token": ""}, {"no_token": True}:
            self.assertRaises(ValueError, self.connect, node, **options)


class Callers(Case):
    """The node gives everybody the token of the request as their name."""

    def setUp(self):
        self.ended = threading.Event()
        self.node = self.fake(self.serve)
        self.addCleanup(self.ended.set)
        self.current = ContextVar("token", default="staff")

    def serve(self, handler):
        if handler.command == "POST":
            person = {"display_name": handler.headers["Authorization"].split()[1]}
            return answer(200, {"subjects": dict.fromkeys(handler.body["ids"], person)})(handler)
        handler.close_connection = True
        with suppress(OSError):
            handler.wfile.write(b"HTTP/1.1 200 -\r\n\r\n")
            while not self.ended.wait(0.01):
                handler.wfile.write(b'event: alive\ndata: {"at_ms": 600000}\n\n')
        return None

    def name_as(self, client, token):
        return copy_context().run(lambda: self.current.set(token) and client.name(ID))

    def await_hit(self, client, name):
        before = client.cache_stats().hits
        until(lambda: self.assertEqual(client.name(ID), name) or client.cache_stats().hits > before)

    def test_reads_are_merged_only_if_their_tokens_are_equal(self):
        asked, staff, kiosk = [], "staff", "kiosk"
        client = AsyncCloakroom(self.connect(self.node, token=lambda: asked.append(1) or self.current.get()))
        self.addCleanup(client.close)

        async def name(token):
            self.current.set(token)
            return await client.name(ID)

        async def page():
            return await asyncio.gather(*map(name, [staff, kiosk, staff, kiosk, "staff\n"]))

        self.assertEqual(asyncio.run(page()), [staff, kiosk, staff, kiosk, staff])
        self.assertEqual((sorted(tokens(self.node, "POST")), len(asked)), ([kiosk, staff], 3))

    def test_threads_never_get_each_others_token(self):
        client, callers = self.connect(self.node, token=self.current.get), [f"t{n}" for n in range(40)]
        with ThreadPoolExecutor(4) as pool:
            self.assertEqual(list(pool.map(lambda token: self.name_as(client, token), callers)), callers)

    def test_the_cache_serves_only_the_token_of_its_stream(self):
        client = self.connect(self.node, token=self.current.get, cache=CacheOptions(silence=60))
        self.await_hit(client, "staff")
        hits = client.cache_stats().hits
        self.assertEqual([self.name_as(client, "kiosk") for _ in range(3)], ["kiosk"] * 3)
        self.assertEqual(client.cache_stats().hits, hits)
        self.await_hit(client, "staff")
        self.assertEqual(tokens(self.node, "GET"), ["staff"])

    def test_the_cache_serves_again_after_a_rotation(self):
        issued = ["old"]
        client = self.connect(self.node, token=lambda: issued[-1], cache=CacheOptions(silence=60))
        self.await_hit(client, "old")
        issued.append("new")
        self.await_hit(client, "new")
        issued.clear()  # the function fails from now on
        self.await_hit(client, "new")
        self.assertEqual(tokens(self.node, "GET"), ["old", "new"])

    def test_a_function_that_fails_or_hangs_gives_labels(self):
        local, errors = threading.local(), []
        local.token = "staff"
        for token in lambda: local.token, self.ended.wait:
            timeout = 0.02 if token == self.ended.wait else 60
            client = self.connect(self.node, token=token, cache=True, read_timeout=timeout, on_error=errors.append)
            self.assertEqual([client.name(ID), asyncio.run(AsyncCloakroom(client).name(ID))], ["Customer 63b6"] * 2)
        self.assertEqual([error.code for error in errors], ["no-token"] * 2 + ["unreachable"] * 2)
