from random import Random
from unittest import TestCase
from uuid import UUID

from cloakroom import from_marker, to_marker

ID, MARKER = "0b5c1f3e-8a4d-4e6f-9b2a-7c8d9e0f1a2b", "ckbnob6pukjvhg7gzkpsgz4dy2fm"


class Markers(TestCase):
    def test_the_marker_of_a_pseudonym_never_changes(self) -> None:
        self.assertEqual({to_marker(ID), to_marker(ID.upper()), to_marker(UUID(ID))}, {MARKER})
        self.assertEqual(from_marker(MARKER), ID)
        self.assertEqual(to_marker("00000000-0000-4000-8000-000000000000"), "ckaaaaaaaaabaabaaaaaaaaaaaaa")

    def test_every_pseudonym_comes_back_from_its_marker(self) -> None:
        random = Random(1)
        for _ in range(2000):
            id = str(UUID(bytes=random.randbytes(16), version=4))
            self.assertEqual(from_marker(to_marker(id)), id)
            self.assertEqual(from_marker(to_marker(id).upper()), id)

    def test_a_pseudonym_has_only_one_marker_and_no_error_repeats_the_text(self) -> None:
        unused_bits, version_1, variant = MARKER[:27] + "n", "aaiabaaa", "abaabqaa"
        forms = [f"ckaaaaaaaa{middle}aaaaaaaaaa" for middle in (version_1, variant)]
        others = ["", ID, MARKER.replace("k", "\u212a"), "x" + MARKER[1:], MARKER + "\n", "@" + MARKER]
        for text in [unused_bits, *forms, *others, MARKER + "a", MARKER + "@people.invalid"]:
            self.assertRaisesRegex(ValueError, "^expected a marker$", from_marker, text)
        for id in ["", MARKER, ID.replace("-4e", "-1e"), ID.replace("-", "")]:
            self.assertRaisesRegex(ValueError, "^expected a pseudonym$", to_marker, id)
