import json
import tempfile
import threading
import traceback
from pathlib import Path
from unittest.mock import patch

from fakes import ID, Case, everyone_is_ada, problem, silent, stored, until

from cloakroom import CacheOptions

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
        self.assertEqual((self.failure(hanging.get, ID).code, node.requests), ("unreachable", []))
