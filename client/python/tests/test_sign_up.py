import asyncio
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from secrets import token_urlsafe
from unittest.mock import patch

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey
from fakes import ID, Case, answer, hang_up, problem, stored, until

from cloakroom import AsyncCloakroom
from cloakroom.sealed import Field, Sealer
from cloakroom.testing import start_node

SCHEMA = """fields:
  - { name: display_name, type: text, purposes: [display], max_retention: 1y, search: partial }
  - { name: email, type: email, purposes: [display], max_retention: 1y, unique: true, compare: canonical }
  - { name: diagnosis, type: sealed, purposes: [display], max_retention: 1y }
"""


def claimed(*ids):
    return answer(200, {"claimed": ids, "value_taken": [], "missing": []})


class OnASafeNode(Case):
    @classmethod
    def setUpClass(cls):
        key = X25519PrivateKey.generate()
        sealed = Sealer({"diagnosis": Field([key.public_key()])}, keys=[key])
        with tempfile.TemporaryDirectory() as folder:
            Path(folder, "schema.yaml").write_text(SCHEMA)
            cls.node = start_node(schema=Path(folder, "schema.yaml"), safe=True, sealed=sealed)
        cls.addClassCleanup(cls.node.stop)
        cls.app = cls.node.client

    def setUp(self):
        self.rows, self.key = set(), token_urlsafe()
        self.ada = {"display_name": "Ada", "email": f"{self._testMethodName[-40:]}@example.org"}

    def commit(self, id):
        self.rows.add(id)
        return id

    def sign_up(self, key=None, commit=None, **changes):
        return self.app.sign_up({**self.ada, **changes}, key or self.key, commit or self.commit)

    def roll_back(self, **changes):
        self.assertRaises(ZeroDivisionError, self.sign_up, commit=lambda _: 1 / 0, **changes)

    def test_the_token_cannot_erase_at_once(self):
        self.assertEqual(self.failure(self.app.erase, self.sign_up()).code, "denied")

    def test_visitors_who_click_twice_get_one_row_each(self):
        with ThreadPoolExecutor(8) as pool:
            ids = list(pool.map(lambda n: self.sign_up(f"{self.key}{n // 2}", email=f"{n // 2}@x.org"), range(100)))
        self.assertEqual((len(self.rows), ids[::2]), (50, ids[1::2]))
        self.assertEqual(len(self.app.claim_all(self.rows).claimed), 50)

    def test_a_form_that_comes_again_changes_nothing(self):
        id = self.sign_up()
        self.app.update(id, {"display_name": "Ada King"})
        self.assertEqual(self.app.sign_up(dict(reversed(self.ada.items())), self.key, self.commit), id)
        self.assertEqual(self.app.name(id), "Ada King")
        self.app.schedule_erasure(id)
        self.rows.clear()
        self.assertEqual((self.failure(self.sign_up).code, self.rows), ("erased", set()))

    def test_a_taken_address_names_its_field(self):
        self.sign_up()
        error = self.failure(self.sign_up, token_urlsafe())
        self.assertEqual((error.code, error.faults[0]["field"], error.pseudonym), ("value-taken", "email", None))
        self.assertEqual(len(self.rows), 1)

    def test_a_failed_commit_leaves_the_address_free(self):
        for number, again in enumerate([{}, {"display_name": "Corrected"}, {"key": token_urlsafe()}]):
            email = f"again{number}@example.org"
            self.roll_back(email=email)
            self.assertEqual(self.sign_up(email=email, **again), self.app.find_by_email(email, purpose="display"))

    def test_the_loser_of_a_race_gets_its_pseudonym(self):
        error = self.failure(self.sign_up, commit=lambda id: (self.commit(id), self.sign_up(token_urlsafe())))
        self.assertEqual(error.code, "value-taken")
        self.assertEqual(self.rows - {self.app.find_by_email(self.ada["email"], purpose="display")}, {error.pseudonym})
        self.assertNotIn(error.pseudonym, f"{error} {error!r}")

    def test_a_sealed_value_gives_one_person_too(self):
        with ThreadPoolExecutor(4) as pool:
            first, *others = pool.map(lambda _: self.sign_up(diagnosis="gout"), range(8))
        self.assertEqual((set(others), self.app.get(first).fields["diagnosis"]), ({first}, "gout"))
        self.app.schedule_erasure(first)
        self.assertEqual(self.failure(self.sign_up, diagnosis="gout").code, "erased")

    def test_only_the_asynchronous_client_takes_an_asynchronous_commit(self):
        async def commit(id):
            return self.commit(id)

        self.assertRaises(TypeError, self.sign_up, commit=commit)
        for one in commit, self.commit:
            id = asyncio.run(AsyncCloakroom(self.app).sign_up(self.ada, self.key, one))
            self.assertEqual(self.rows, {id})
            self.assertEqual(self.failure(self.sign_up, token_urlsafe()).code, "value-taken")

    def test_a_short_query_can_be_told_from_a_mistake(self):
        for text in "v", "--", " ", "":
            error = self.failure(self.app.search, "display_name", contains=text)
            self.assertEqual((error.code, error.too_short), ("malformed", True))
        error = self.failure(self.app.search, "display_name", contains="voss", cursor="x")
        self.assertEqual((error.code, error.too_short), ("malformed", False))


class WithFaults(Case):
    def test_a_cancelled_task_still_claims_its_committed_row(self):
        node, free = self.fake(stored, claimed(ID)), threading.Event()
        client = AsyncCloakroom(self.connect(node), threads=1)

        def commit(_):
            client._pools.get().submit(free.wait)  # the claim must wait for a thread
            asyncio.current_task().cancel()

        self.assertRaises(asyncio.CancelledError, asyncio.run, client.sign_up({}, token_urlsafe(), commit))
        free.set()
        until(lambda: len(node.requests) == 2)

    def test_a_bad_key_sends_nothing(self):
        node = self.fake(stored)
        for key in None, "", "x" * 15:
            self.assertRaises(ValueError, self.connect(node).sign_up, {"a": "b"}, key, str)
        self.assertEqual(node.requests, [])

    def test_the_claim_is_repeated_and_the_key_is_not_sent(self):
        node, key = self.fake(stored, claimed(), problem(503, "unavailable"), hang_up, claimed(ID)), token_urlsafe()
        with patch("time.sleep"):
            self.assertEqual(self.connect(node).sign_up({"a": "b"}, key, str), ID)
        self.assertRegex(node.requests[0].headers["Idempotency-Key"], "^[0-9a-f]{64}$")
        self.assertNotIn(key, "".join(f"{request.headers}{request.body}" for request in node.requests))

    def test_an_error_after_the_commit_has_the_pseudonym(self):
        for last, code, requests in (claimed(), "unavailable", 6), (problem(403, "denied"), "denied", 2):
            node = self.fake(stored, last)
            with patch("time.sleep"):
                error = self.failure(self.connect(node).sign_up, {"a": "b"}, token_urlsafe(), str)
            self.assertEqual((error.code, error.pseudonym, len(node.requests)), (code, ID, requests))
