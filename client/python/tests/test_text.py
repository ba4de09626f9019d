"""The Node.js client's text.test.js reads the same vectors. .ci/clients/run puts its folder beside this one."""

import asyncio
import json
import subprocess
from collections.abc import AsyncIterator, Iterable
from os import environ
from pathlib import Path
from random import Random
from uuid import uuid4

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from fakes import ID, PATIENT, Case, answer

from cloakroom import AsyncCloakroom, Cloakroom, Placeholders, Span, label
from cloakroom.sealed import Field, Sealer
from cloakroom.testing import start_node

VECTORS = json.loads(Path("test/text.json").read_bytes())
FIELDS = ["display_name", "email", "address"]


class Text(Case):
    @classmethod
    def setUpClass(cls) -> None:
        cls.node = start_node(schema="test/text.yaml")
        cls.addClassCleanup(cls.node.stop)
        cls.client = Cloakroom(cls.node.address, cls.node.token, noun="Guest", **PATIENT)
        cls.addClassCleanup(cls.client.close)
        cls.people = [cls.client.deposit(fields).id for fields in VECTORS["people"]]
        cls.ada = {"[NAME_1]": {"id": cls.people[1], "field": "display_name"}}

    def streamed(self, chunks: Iterable[str], map: Placeholders) -> str:
        return "".join(self.client.reveal_stream(chunks, map))

    def test_the_shared_texts_are_hidden_and_come_back(self) -> None:
        for case in VECTORS["hide"]:
            with self.subTest(case["why"]):
                spans, unit = [Span(**span) for span in case.get("spans", ())], case.get("unit", "code-point")
                got = self.client.hide(case["text"], self.people, FIELDS, spans=spans, span_unit=unit)
                self.assertEqual(got.text, case["hidden"])
                back = {self.client.reveal(got.text, got.map), self.streamed(list(got.text), got.map)}
                self.assertEqual(back, {case.get("back", case["text"])})

    def test_nothing_comes_back_inside_a_url_wherever_the_stream_is_cut(self) -> None:
        for pattern in VECTORS["inUrls"] + VECTORS["outsideUrls"]:
            text = pattern.replace("%", "[NAME_1]")
            cuts = [list(text), *([text[:at], text[at:]] for at in range(len(text)))]
            want = text if pattern in VECTORS["inUrls"] else pattern.replace("%", "Ada")
            self.assertEqual({self.streamed(chunks, self.ada) for chunks in cuts}, {want})

    def test_random_turns_of_a_conversation_come_back_through_random_cuts(self) -> None:
        random, map = Random(1), {}
        words = VECTORS["words"] + [person["display_name"] for person in VECTORS["people"]]
        for turn in range(150):
            # The spaces keep a run of placeholders shorter than a host name.
            text = " ".join("".join(random.choices(words, k=3)) for _ in range(random.randrange(14)))
            got = self.client.hide(text, self.people, FIELDS, map=map if turn % 5 else None)
            self.assertNotRegex(got.text, "Lovelace|example|Weiß|山田")
            map = json.loads(json.dumps(got.map))
            cuts = sorted(random.choices(range(len(got.text) + 1), k=20))
            chunks = [got.text[start:end] for start, end in zip([0, *cuts], [*cuts, None], strict=True)]
            self.assertEqual(self.streamed(chunks, map), text)

    def test_a_later_turn_extends_a_copy_of_the_map_and_only_the_maps_placeholders_come_back(self) -> None:
        first = self.client.hide("Ada Lovelace", self.people, FIELDS)
        second = self.client.hide("Ada, ada@example.org", self.people, FIELDS, map=first.map)
        want = {
            "[DISPLAY_NAME_1]": {"id": self.people[0], "field": "display_name"},
            "[DISPLAY_NAME_2]": {"id": self.people[1], "field": "display_name"},
            "[EMAIL_1]": {"id": self.people[0], "field": "email"},
        }
        self.assertEqual(second.map, want)
        self.assertEqual(self.client.reveal(second.text, first.map), second.text)

    def test_asyncio_has_the_same_calls_and_a_stream_yields_what_is_certain(self) -> None:
        async def chunks() -> AsyncIterator[str]:
            for chunk in ("Dear [NA", "ME_1]", ", hi [NAME_1]"):
                yield chunk

        async def main() -> list[str]:
            async with AsyncCloakroom(self.connect(addresses=self.node.address, token=self.node.token)) as client:
                hidden = await client.hide("Ada", iter(self.people), FIELDS)
                parts = [part async for part in client.reveal_stream(chunks(), self.ada)]
                return [hidden.text, await client.reveal(hidden.text, hidden.map), *parts]

        self.assertEqual(asyncio.run(main()), ["[DISPLAY_NAME_1]", "Ada", "Dear ", "Ada, hi ", "Ada"])

    def test_erased_and_restricted_people_come_back_as_labels_and_cannot_be_hidden(self) -> None:
        for command in (["erase"], ["restrict", "--all"]):
            id = self.client.deposit({"display_name": "Bo"}).id
            hidden = self.client.hide("Hi Bo", [id], FIELDS)
            args = [environ["CLOAKROOM_PROGRAM"], *command, id, "--addr", self.node.address, "--token-file", "-"]
            subprocess.run(args, input=self.node.token.encode(), env={}, check=True, capture_output=True)
            self.assertEqual(self.client.reveal(hidden.text, hidden.map), f"Hi {label(id, 'Guest')}")
            error = self.failure(self.client.hide, "Bo", [self.people[0], id], FIELDS)
            self.assertEqual((error.code, error.message[:9]), ("not-found", "people[1]"))

    def test_hide_fails_unless_it_has_read_every_field_of_everybody(self) -> None:
        self.assertEqual(self.failure(self.client.hide, "", self.people, FIELDS, purpose="display").code, "purpose")
        self.assertEqual(self.failure(self.client.hide, "", self.people, ["display_name", "emial"]).status, 422)
        self.assertEqual(self.failure(self.client.hide, "", ["guest"], FIELDS).code, "malformed-id")

        key = X25519PrivateKey.generate().public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
        sealed = Sealer({"diagnosis": Field([key])})
        writer = self.connect(addresses=self.node.address, token=self.node.token, sealed=sealed)
        id = writer.deposit({"diagnosis": "flu"}).id
        for client in (self.client, writer):
            self.assertEqual(self.failure(client.hide, "", [id], ["diagnosis"]).code, "cannot-open")

        with start_node(budget="1/1h") as poor:
            partial = self.connect(addresses=poor.address, token=poor.token, partial_budget=True)
            self.assertEqual(self.failure(partial.hide, "", self.people, FIELDS).code, "budget")

        away = str(uuid4())
        half = self.connect(self.fake(answer(200, {"subjects": {ID: {}}, "unavailable": [away]})))
        self.assertEqual(self.failure(half.hide, "", [ID, away], FIELDS).code, "unavailable")

    def test_a_span_must_fit_the_text(self) -> None:
        for span in (Span(0, 1), Span(2, 4), Span(3, 2), Span(-1, 2)):
            with self.assertRaises(ValueError):
                self.client.hide("😀!", [], FIELDS, spans=[span], span_unit="utf-16")
