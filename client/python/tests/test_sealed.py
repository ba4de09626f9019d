import asyncio
import base64
import hashlib
import random
import subprocess
import sys
import traceback
import unittest
from uuid import UUID, uuid4

from cryptography.hazmat.bindings._rust import openssl
from cryptography.hazmat.primitives import serialization as s
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.hpke import AEAD, KDF, KEM, Suite
from fakes import ID, Case, answer, hang_up, stored, until

from cloakroom import AsyncCloakroom, CloakroomError, Source, label
from cloakroom.sealed import Field, Sealer
from cloakroom.testing import start_node


def private(key):
    return key.private_bytes(s.Encoding.PEM, s.PrivateFormat.PKCS8, s.NoEncryption()).decode()


def public(key):
    return key.public_key().public_bytes(s.Encoding.PEM, s.PublicFormat.SubjectPublicKeyInfo)


def sealer(*keys):
    return Sealer({"diagnosis": FIELD, "notes": FIELD}, map(private, keys))


DOCTOR, NURSE, STRANGER = (X25519PrivateKey.generate() for _ in range(3))
FIELD = Field([public(DOCTOR), public(NURSE)])
SEALED = sealer(DOCTOR)
SUITE = Suite(KEM.X25519, KDF.HKDF_SHA256, AEAD.AES_256_GCM)


class Sealed(Case):
    @classmethod
    def setUpClass(cls):
        cls.node = start_node(schema="test/protected.yaml", sealed=SEALED)
        cls.addClassCleanup(cls.node.stop)

    def client(self, **options):
        return self.connect(addresses=self.node.address, token=self.node.token, **options)

    def closed(self, error, reason, code="cannot-open"):
        self.assertIsInstance(error, CloakroomError)
        self.assertEqual((error.code, error.faults[0]["field"]), (code, "diagnosis"))
        self.assertIn(reason, str(error))
        self.assertNotIn("asthma", repr(error) + repr(error.__context__))

    def test_every_write_seals_and_every_read_opens(self):
        app = self.client(sealed=SEALED)
        person = app.deposit({"display_name": "Zebulon", "diagnosis": "asthma", "notes": None})
        id = person.id
        self.assertTrue(person.created)
        self.assertEqual(app.get(id.upper()).fields, {"display_name": "Zebulon", "diagnosis": "asthma"})
        self.assertEqual(sealer(NURSE).open("diagnosis", self.client().get(id).fields["diagnosis"], id), "asthma")

        app.update(id.upper(), {"diagnosis": "gout"})
        self.assertEqual(app.as_actor("nurse").name(UUID(id), field="diagnosis"), "gout")
        self.assertEqual(app.name(id, field="diagnosis", form="masked"), "***")
        query = {"contains": "zebulon", "fields": ["diagnosis"]}
        until(lambda: app.search("display_name", **query).ids)
        self.assertEqual(next(app.search_pages(("display_name",), **query)).subjects[id], {"diagnosis": "gout"})
        app.update(id, {"diagnosis": None})
        self.assertEqual(app.get(id).fields, {"display_name": "Zebulon"})

    def test_a_value_from_the_cache_is_opened_too(self):
        app = self.client(sealed=SEALED, cache=True)
        id = app.deposit({"diagnosis": "asthma"}).id
        until(lambda: self.assertEqual(app.name(id, field="diagnosis"), "asthma") or app.cache_stats().hits)

    def test_a_bad_value_gets_an_error_of_its_own_and_hides_nothing_else(self):
        errors = []
        app, raw = self.client(sealed=SEALED, on_error=errors.append), self.client()
        good = app.deposit({"diagnosis": "asthma"}).id
        strangers = Sealer({"diagnosis": Field([STRANGER.public_key()])})
        cases = {
            "other readers": lambda id: strangers.seal("diagnosis", "asthma", id),
            "another person": lambda _: SEALED.seal("diagnosis", "asthma", good),
            "old name as the label": lambda id: SEALED.seal("notes", "asthma", id),
        }
        ids = [app.deposit({"display_name": "Ada", "notes": "fine"}).id for _ in cases]
        for id, make in zip(ids, cases.values(), strict=True):
            raw.update(id, {"diagnosis": make(id)})
        result = app.resolve([*ids, good], ["display_name", "diagnosis", "notes"], linearizable=True)
        self.assertEqual((result.subjects[good], result.missing), ({"diagnosis": "asthma"}, []))
        for id, reason in zip(ids, cases, strict=True):
            fields = result.subjects[id]
            self.closed(fields["diagnosis"], reason)
            self.assertEqual((fields["display_name"], fields["notes"]), ("Ada", "fine"))
        self.assertEqual(app.names([ids[0], good], field="diagnosis"), {ids[0]: label(ids[0]), good: "asthma"})
        self.closed(errors[0], "other readers")
        self.closed(self.client(sealed=sealer()).get(good).fields["diagnosis"], "no private key")
        self.closed(self.failure(app.update, ids[0], result.subjects[ids[0]]), "string", "cannot-seal")
        self.closed(self.failure(app.update, good, {"diagnosis": "x" * 2000}), "long", "schema")

    def test_a_node_refuses_a_malformed_value_and_one_from_an_older_node_gets_an_error_of_its_own(self):
        raw = self.client()
        id = raw.deposit({"display_name": "Ada"}).id
        whole = SEALED.seal("diagnosis", "asthma", ID)
        for reason, text in {"truncated": whole[:200], "unknown format": "B" + whole[1:]}.items():
            self.assertEqual(self.failure(raw.update, id, {"diagnosis": text}).code, "schema")
            page = {"subjects": {ID: {"display_name": "Ada", "diagnosis": text}}, "missing": []}
            app = self.connect(self.fake(answer(200, page)), sealed=SEALED)
            (fields,) = app.resolve([ID], ["display_name", "diagnosis"]).subjects.values()
            self.closed(fields["diagnosis"], reason)
            self.assertEqual(fields["display_name"], "Ada")

    def test_a_login_needs_a_context_and_a_page_one_for_each_person(self):
        async def main():
            async with AsyncCloakroom(self.client(sealed=SEALED)) as app:
                source = Source("https://login.example.org", "7")
                id = (await app.find_or_create(source, {"diagnosis": "asthma"}, context="patient-7")).id
                other = (await app.deposit({"diagnosis": "gout"})).id
                self.assertEqual((await app.get(id, context="patient-7")).fields, {"diagnosis": "asthma"})
                name, names, without = await asyncio.gather(  # they share one request
                    app.name(id, field="diagnosis", context="patient-7"),
                    app.names([id, other], field="diagnosis", context={id: "patient-7"}.get),
                    app.resolve([id], ["diagnosis"]),
                )
                self.assertEqual((name, names), ("asthma", {id: "asthma", other: "gout"}))
                self.closed(without.subjects[id]["diagnosis"], "another domain's pseudonym, give the writer's context")
                with self.assertRaises(TypeError):
                    await app.resolve([id, other], ["diagnosis"], context="patient-7")

        asyncio.run(main())

    def test_what_cannot_be_sealed_is_not_sent(self):
        server = self.fake(stored)
        app, reader = self.connect(server, sealed=SEALED), self.connect(server, sealed=Sealer({"diagnosis": Field()}))
        weak = Sealer({"diagnosis": Field([X25519PublicKey.from_public_bytes(bytes(32))])})
        fields = {"diagnosis": "asthma"}
        for reason, call in [
            ("no readers", lambda: reader.deposit(fields)),
            ("no readers", lambda: reader.update(ID, fields)),
            ("context", lambda: app.find_or_create(Source("i", "s"), fields)),
            ("context", lambda: app.update(ID, fields, context="")),
            ("context", lambda: app.deposit(fields, context="é" * 128)),
            ("string", lambda: app.deposit({"diagnosis": ["asthma"]})),
            ("string", lambda: app.deposit({"diagnosis": "asthma\ud800"})),
            ("too large", lambda: app.deposit({"diagnosis": "asthma" * 11_000})),
            ("random UUID", lambda: app.deposit(fields, idempotency_key="signup-17")),
            ("cannot search", lambda: app.search("diagnosis", equals="asthma")),
            ("cannot search", lambda: app.search(["display_name", "diagnosis"], contains="asthma")),
            ("cannot search", lambda: app.arrange([ID], "diagnosis", contains="asthma")),
            ("not usable", lambda: weak.seal("diagnosis", "asthma", ID)),
        ]:
            self.closed(self.failure(call), reason, "cannot-seal")
        self.assertEqual(server.requests, [])

    def test_a_retry_sends_the_same_bytes_and_can_only_create(self):
        server = self.fake(hang_up, stored)
        self.connect(server, sealed=SEALED).deposit({"diagnosis": "asthma"})
        first, second = ((r.headers["If-None-Match"], r.headers["Idempotency-Key"], r.body) for r in server.requests)
        self.assertEqual((first[0], second), ("*", first))

    def test_a_repeated_idempotency_key_finds_its_person_and_writes_nothing(self):
        app, key = self.node.client, str(uuid4())

        def deposit():
            return self.client(sealed=SEALED).deposit({"diagnosis": "asthma"}, idempotency_key=key)

        id, again = deposit().id, deposit()
        self.assertEqual((again.id, again.created, again.version), (id, False, ""))
        app.update(id, {"diagnosis": "gout"})
        self.assertEqual(deposit().id, id)
        self.assertEqual(app.get(id).fields, {"diagnosis": "gout"})
        app.erase(id)
        self.assertEqual(self.failure(deposit).code, "erased")
        # The client for Node.js derives the same one.
        self.assertEqual(app.deposit({"notes": ""}, idempotency_key=ID).id, "52bd4c13-0087-43c6-85d2-081d8707659e")

    def test_a_bad_configuration_fails_at_once_and_shows_no_key(self):
        secret = private(DOCTOR).split("\n")[1]
        for field, keys in [
            (Field(["doctor.pub"]), []),
            (Field([private(DOCTOR)]), []),
            (Field([public(DOCTOR) + public(Ed25519PrivateKey.generate())]), []),
            (Field([public(DOCTOR) * 9]), []),
            (Field(label="a\0b"), []),
            (Field(label="x" * 65), []),
            (FIELD, [public(DOCTOR)]),
            (FIELD, [private(DOCTOR)[:-20]]),
        ]:
            with self.assertRaisesRegex(ValueError, "must|more than") as caught:
                Sealer({"diagnosis": field}, keys)
            self.assertNotIn(secret, "".join(traceback.format_exception(caught.exception)) + repr(field))
        self.assertRaises(TypeError, self.client, sealed={"diagnosis": FIELD})

    def test_every_length_survives_also_under_a_label(self):
        renamed = Sealer({"finding": Field(label="diagnosis")}, [NURSE])
        for value in ["", "\0", "\x80\0", "\ufeffZoë 🩺", *("x" * n for n in (63, 64, 65, 65_471))]:
            self.assertEqual(renamed.open("finding", SEALED.seal("diagnosis", value, "c"), "c"), value)

    def test_a_writers_bad_plaintext_is_refused(self):
        head = b"\1\1" + hashlib.sha256(DOCTOR.public_key().public_bytes_raw()).digest()[:8]
        for reason, start, length in [
            ("padding", b"", 64),
            ("padding", b"asthma", 64),
            ("padding", b"asthma\x80", 128),
            ("UTF-8", b"asthma\xff\x80", 64),
        ]:
            info = b"cloakroom/sealed/v1\0diagnosis\0c"
            message = SUITE.encrypt(start.ljust(length, b"\0"), DOCTOR.public_key(), info)
            value = base64.b64encode(head + bytes([0, len(message)]) + message).decode()
            self.closed(self.failure(SEALED.open, "diagnosis", value, "c"), reason)

    def test_a_changed_value_never_opens_to_anything_else(self):
        original, r = base64.b64decode(SEALED.seal("diagnosis", "asthma", "c")), random.Random(9180)
        for _ in range(5000):
            changed = bytearray(original * 2)
            for _ in range(r.randint(1, 3)):
                changed[r.randrange(r.choice([13, len(original)]))] = r.randrange(r.choice([9, 256]))
            text = base64.b64encode(changed[: r.choice([len(original), r.randrange(len(changed))])]).decode()
            if not r.randrange(4):
                at = r.randint(0, len(text))
                text = text[:at] + r.choice("=\n-é") + text[at + r.randrange(2) :]
            try:  # a change may hit only the other reader's message
                self.assertEqual(SEALED.open("diagnosis", text, "c"), "asthma")
            except CloakroomError as error:
                self.closed(error, "cannot be opened")

    def test_reads_of_a_slow_field_succeed_although_together_they_exceed_the_limit(self):
        app = self.client()
        ids = [app.deposit({"passport": "C01X00T47"}).id for _ in range(20)]

        async def main():
            async with AsyncCloakroom(app) as client:
                too_many = client.resolve([uuid4() for _ in range(17)], ["passport"])
                valid = (client.name(id, field="passport") for id in ids)
                return await asyncio.gather(too_many, *valid, return_exceptions=True)

        error, *values = asyncio.run(main())
        self.assertIn("at most 16", str(error))
        self.assertEqual(set(values), {"C01X00T47"})


class Library(unittest.TestCase):
    def test_without_it_the_message_says_what_to_install(self):
        code = "import sys; sys.modules['cryptography'] = None; import cloakroom.testing, cloakroom.sealed"
        last = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True).stderr.splitlines()[-1]
        self.assertRegex(last, "ImportError: .*pip install .cryptography")

    def test_it_opens_the_first_message_of_rfc_9180(self):
        # The vector of RFC 9180 (Barnes, Bhargavan, Lipp and Wood) for base mode, KEM 0x20, KDF 1 and AEAD 2. The
        # library takes no ephemeral key and no second message, and additional data only through a private function.
        key = bytes.fromhex("497b4502664cfea5d5af0b39934dac72242a74f8480451e1aee7d6a53320333d")
        message = bytes.fromhex(
            "6c93e09869df3402d7bf231bf540fadd35cd56be14f97178f0954db94b7fc256"
            "e5d84cd531cfb583096e7cfa9641bd3079cf3a91cda813c52deb5f512be9931980a41de125a925cdad859d5b7a"
        )
        opened = openssl.hpke._decrypt_with_aad(
            SUITE, message, X25519PrivateKey.from_private_bytes(key), b"Ode on a Grecian Urn", b"Count-0"
        )
        self.assertEqual(opened, b"Beauty is truth, truth beauty")
