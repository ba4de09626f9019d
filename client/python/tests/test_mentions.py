"""The Node.js client's mentions.test.js has the same cases."""

import asyncio
import json
import subprocess
from os import environ
from pathlib import Path
from random import Random
from uuid import UUID, uuid4

from fakes import ID, PATIENT, Case, everyone_is_ada, hang_up, problem

from cloakroom import AsyncCloakroom, Cloakroom, label, to_marker
from cloakroom.testing import start_node

VECTORS = json.loads(Path("test/text.json").read_bytes())


class Mentions(Case):
    @classmethod
    def setUpClass(cls):
        cls.node = start_node(schema="test/text.yaml")
        cls.addClassCleanup(cls.node.stop)
        cls.client = Cloakroom(cls.node.address, cls.node.token, noun="Guest", **PATIENT)
        cls.addClassCleanup(cls.client.close)
        cls.ada = cls.add("Ada")

    @classmethod
    def add(cls, name):
        return cls.client.deposit({"display_name": name}).id

    def with_ada(self, pattern):
        return pattern.replace("%", to_marker(self.ada))

    def test_a_marker_becomes_a_name_except_in_a_url_a_tag_or_a_longer_word(self):
        replaced = VECTORS["aroundMarkers"]
        kept = [*map(self.with_ada, VECTORS["noMarkers"]), None]
        got = self.client.reveal_markers([*map(self.with_ada, replaced), *kept], [self.ada])
        self.assertEqual(got, [pattern.replace("%", "Ada") for pattern in replaced] + kept)
        self.assertEqual(self.client.reveal_markers([to_marker(self.ada).upper()], [UUID(self.ada), None]), ["Ada"])

    def test_a_pasted_marker_looks_the_same_for_a_hidden_erased_restricted_and_invented_person(self):
        hidden, erased, restricted = map(self.add, ["Bo", "Cy", "Di"])
        self.client.erase(erased)
        args = ["restrict", "--all", restricted, "--addr", self.node.address, "--token-file", "-"]
        command = [environ["CLOAKROOM_PROGRAM"], *args]
        subprocess.run(command, input=self.node.token, text=True, env={}, check=True, capture_output=True)
        ids = [hidden, erased, restricted, ID]
        got = self.client.reveal_markers(map(to_marker, ids), [erased, restricted, ID])
        self.assertEqual(got, [label(id, "Guest") for id in ids])

    def test_one_request_reads_only_the_allowed_people_who_are_mentioned(self):
        server = self.fake(everyone_is_ada)
        reader = self.connect(server)
        stranger = to_marker(uuid4())
        reader.reveal_markers([f"{to_marker(ID)} {stranger}", to_marker(ID)], [ID, uuid4()])
        reader.reveal_markers([stranger], [ID])
        reader.reveal_markers(["nobody"], self.fail)
        self.assertEqual([request.body["ids"] for request in server.requests if request.method == "POST"], [[ID]])

    def test_a_text_full_of_markers_costs_at_most_100_people_and_spares_the_other_texts(self):
        flood = " ".join(to_marker(uuid4()) for _ in range(5000))
        asked = []

        def members(mentioned):
            asked.extend(mentioned)
            return [self.ada]

        got = self.client.reveal_markers([flood, self.with_ada("@%")], members)
        self.assertEqual((len(asked), got[1]), (101, "@Ada"))
        self.assertNotIn("ck", got[0])

    def test_rows_in_place_of_pseudonyms_cause_a_warning(self):
        with self.assertWarnsRegex(UserWarning, "such as rows"):
            got = self.client.reveal_markers([to_marker(self.ada)], [(self.ada,)])
        self.assertEqual(got, [label(self.ada, "Guest")])

    def test_a_long_text_of_tags_that_never_close_is_left_as_it_is(self):
        for piece in "<a ", '<a "', "<a\"'", "<a\"<a'", '""', '<a x="', " ", "/", "x-", "a@b":
            text = "% <a " + piece * 200_000 + ", %"
            got = self.client.reveal_markers([self.with_ada(text)], [self.ada])
            self.assertTrue(got == [text.replace("%", "Ada")], piece)

    def test_a_name_is_inserted_once_as_it_is(self):
        odd = self.with_ada("\\1 <b>%")
        id = self.add(odd)
        self.assertEqual(self.client.reveal_markers([to_marker(id)], [id, self.ada]), [odd])

        def link(name, id):
            return f'<a href="/people/{id}">{name}</a>'

        got = self.client.reveal_markers([self.with_ada("%,%")], [self.ada], format=link)
        self.assertEqual(got, [f"{link('Ada', self.ada)},{link('Ada', self.ada)}"])

    def test_a_name_with_a_direction_is_isolated_after_the_format_has_got_it_unchanged(self):
        for name, inside in VECTORS["isolatedNames"]:
            id = self.add(name)
            texts = [f"@{to_marker(id)}s 3"]
            self.assertEqual(self.client.reveal_markers(texts, [id]), [f"@\u2068{inside}\u2069s 3"])
            got = self.client.reveal_markers(texts, [id], format=lambda given, _, name=name: f"<b>{given == name}</b>")
            self.assertEqual(got, ["@\u2068<b>True</b>\u2069s 3"])
        other = self.add("Zoë 森川 😀")
        self.assertEqual(self.client.reveal_markers([to_marker(other)], [other]), ["Zoë 森川 😀"])

    def test_a_refusal_or_an_outage_gives_labels(self):
        for answer in problem(429, "budget"), hang_up:
            errors = []
            reader = self.connect(self.fake(answer), retries=0, on_error=errors.append)
            self.assertEqual(reader.reveal_markers([to_marker(ID)], [ID], noun="Member"), ["Member 63b6"])
            self.assertEqual(len(errors), 1)

    def test_no_random_text_fails_or_shows_a_person_who_is_not_allowed(self):
        random = Random(1)
        words = [*VECTORS["words"], *VECTORS["inUrls"], *VECTORS["noMarkers"], "%", "ckbnob6pu", "\ud800", "\0"]
        texts = [self.with_ada("".join(random.choices(words, k=random.randrange(30)))) for _ in range(500)]
        self.assertIn("Ada", "".join(self.client.reveal_markers(texts, [self.ada])))
        self.assertNotIn("Ada", "".join(self.client.reveal_markers(texts, [ID])))

    def test_a_caller_who_does_not_say_whose_names_may_appear_learns_it_at_once(self):
        for people in None, self.ada:
            self.assertRaisesRegex(TypeError, "people must be", self.client.reveal_markers, [], people)
        self.assertRaisesRegex(TypeError, "texts must be", self.client.reveal_markers, "one text", [])

    def test_asyncio_takes_a_list_and_both_kinds_of_function(self):
        async def members(mentioned):
            return mentioned

        async def pages():
            reader = AsyncCloakroom(self.client)
            kinds = [[self.ada], list, members, []]
            return [await reader.reveal_markers([self.with_ada("@%")], people) for people in kinds]

        self.assertEqual(asyncio.run(pages()), [["@Ada"]] * 3 + [["@" + label(self.ada, "Guest")]])
