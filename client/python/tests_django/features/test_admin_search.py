"""Compares the admin's search of a PersonModel with that of a plain model. SEARCHES and SEED choose another run."""

import os
import random
import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any
from unittest import mock

from django.contrib import admin
from django.test import TestCase

from cloakroom import CloakroomError
from cloakroom._cluster import Cluster
from cloakroom.django import _admin_sources
from cloakroom.django.admin import PersonAdmin

from .helpers import customer, flag, requests
from .models import Guest, Order, PersonContact, PlainContact

SEARCHES = int(os.environ.get("SEARCHES", "25"))
SEED = int(os.environ.get("SEED", "1"))
# The people stay on the test node, so the two classes use different names.
FIRST = ["Una", "Jonas", "Mira", "Cedar", "Karl-Otto", "J", ""]
LAST = ["Vogt", "Osei", "O'Brien", "van der Plas", "Alder", "森川"]
COMPANIES = ["Cedar", "Alder & Sons", "Vogt Ltd", "3M", ""]
SEARCH_FIELDS = [
    ("last_name", "company"),
    ("first_name", "last_name"),
    ("username", "first_name", "last_name", "email", "phone"),
    ("last_name", "phone"),
    ("=first_name", "=last_name", "^company"),
    ("^first_name", "last_name", "=email", "points__exact"),
    ("first_name__istartswith", "last_name__iendswith", "email__iexact", "company"),
    ("last_name", "boss__last_name", "boss__company"),
    ("staff__first_name", "staff__company", "last_name"),
]


def search(model: Any, fields: Sequence[str], text: str) -> tuple[set[int], list[str]]:
    """Return the primary keys that the admin's list would show, and its warnings."""
    page = (admin.ModelAdmin if model is PlainContact else PersonAdmin)(model, admin.site)
    page.search_fields = fields
    with mock.patch.object(page, "message_user") as messages:
        rows, has_duplicates = page.get_search_results(None, model.objects.all(), text)
    keys = list((rows.distinct() if has_duplicates else rows).values_list("pk", flat=True))
    assert len(keys) == len(set(keys))
    return set(keys), [call.args[1] for call in messages.call_args_list]


def create(people: Sequence[dict[str, Any]]) -> None:
    for model in PlainContact, PersonContact:
        model.objects.bulk_create(model(pk=pk, **values) for pk, values in enumerate(people, 1))


@contextmanager
def counted_people() -> Iterator[set[str]]:
    """Yield the set of the people who count against the budget."""

    def send(cluster: Cluster, call: Any) -> Any:
        answer = original(cluster, call)
        counted.update(answer.body.get("ids", ()), answer.body.get("subjects", ()))
        return answer

    original = Cluster.send
    counted: set[str] = set()
    with mock.patch.object(Cluster, "send", send):
        yield counted


class Namesakes(TestCase):
    def test_a_full_name_costs_its_hits_and_the_firms_of_that_name(self) -> None:
        choose = random.Random(SEED).choice
        firsts = [a + b for a in ("Bex", "Dov", "Fyn", "Gus", "Pyx") for b in ("ka", "lu", "mo", "pe", "wy")]
        lasts = [a + b for a in ("Holt", "Wick", "Zumb", "Jurt") for b in ("by", "ux", "itz", "ock", "yth")]
        people = [{"first_name": first, "last_name": last, "company": ""} for first in firsts for last in lasts]
        firms = [choose(people) for _ in range(30)]
        for firm in firms:
            firm["company"] = f"{choose(lasts)} Ltd"
        create(people)
        for fields in ("first_name", "last_name", "company"), ("first_name", "last_name", "=email", "company"):
            for firm in firms[:10]:
                last = firm["company"].removesuffix(" Ltd")
                text = f"{firm['first_name']} {last}"
                want = search(PlainContact, fields, text)
                with counted_people() as counted:
                    self.assertEqual(search(PersonContact, fields, text), want, text)
                rows = PlainContact.objects.filter(company__contains=last).count()
                namesakes = 2 * (rows + 1) if rows > 1 else 0  # they show that the rows are fewer
                self.assertLessEqual(len(counted), 1 + rows + namesakes)

    def test_a_rare_name_with_a_firm_does_not_cost_the_colleagues(self) -> None:
        colleagues = [{"first_name": "Wim", "last_name": "Oxley"}] * 13
        people = [{"first_name": "Ysolde", "last_name": "Quarrie"}, *colleagues]
        create([{**one, "company": "Ash Hornbeams"} for one in people])
        for firm in "Ash", "Hornbeams":
            with counted_people() as counted:
                found = search(PersonContact, ("first_name", "last_name", "company"), f"Ysolde Quarrie {firm}")
            self.assertEqual(found, ({1}, []))
            self.assertEqual(len(counted), 1)


class RandomSearches(TestCase):
    def setUp(self) -> None:
        self.random = random.Random(SEED)
        self.people = [self.invent(number) for number in range(60)]
        create(self.people)

    def invent(self, number: int) -> dict[str, Any]:
        choose = self.random.choice
        return {
            "username": f"user{number}",
            "first_name": choose(FIRST),
            "last_name": choose(LAST),
            "email": f"{choose(['una', 'j.osei', 'info'])}{number}@{choose(['cedar.example', 'example.org'])}",
            "phone": choose(["", f"030 2{self.random.randrange(10**7):07}"]),
            "company": choose(COMPANIES),
            "points": self.random.randrange(70, 75),
            "boss_id": self.random.randrange(1, 9) if number > 8 else None,
        }

    def typed_word(self, fields: Sequence[str], person: dict[str, Any]) -> str:
        """Return a value or a part of it, mostly of this person."""
        name = next(part for part in self.random.choice(fields).lstrip("=^").split("__") if part in person)
        owner = person if self.random.random() < 0.8 else self.random.choice(self.people)
        value = str(owner[name])
        start = self.random.randrange(len(value) + 1)
        word = self.random.choice([value, value.upper(), value[:start], value[start:], value[start : start + 4]])
        return self.random.choice([word, word, word, f'"{word}"'])

    def test_the_admin_finds_what_it_finds_with_columns(self) -> None:
        spread = 0
        for fields in SEARCH_FIELDS:
            for _ in range(SEARCHES):
                person = self.random.choice(self.people)
                text = " ".join(self.typed_word(fields, person) for _ in range(self.random.randint(1, 4)))
                want, _ = search(PlainContact, fields, text)
                got, warnings = search(PersonContact, fields, text)
                case = f"seed {SEED}, {fields}, {text!r}, {warnings}"
                has_long_word = any(word.isalpha() and len(word) > 1 for word in text.split())
                if has_long_word and '"' not in text:
                    self.assertEqual(warnings, [], case)
                is_one_number = "phone" in fields and re.fullmatch(r" *0\d*( +\d+){2,} *", text)
                if not warnings and not is_one_number:
                    self.assertLessEqual(want, got, case)
                if text.replace(" ", "").isalnum():
                    self.assertEqual([pk for pk in got - want if not self.has_letters(pk, fields, text)], [], case)
                spread += bool(want) and " " in text.strip()
        self.assertGreater(spread, SEARCHES)

    def has_letters(self, pk: int, fields: Sequence[str], text: str) -> bool:
        """Report whether a row has each word, if spaces and punctuation do not count."""
        row = PlainContact.objects.filter(pk=pk)
        paths = [field.lstrip("=^").removesuffix("__exact").split("__i")[0] for field in fields]
        values = str(list(row.values_list(*paths)))
        letters = "".join(filter(str.isalnum, values.lower()))
        is_number = text.replace(" ", "").isdigit() or any(word.startswith("0") for word in text.split())
        return ("phone" in fields and is_number) or all(word in letters for word in text.lower().split())


class Searches(TestCase):
    FIELDS = "first_name", "last_name", "email", "phone", "company"

    @classmethod
    def setUpTestData(cls) -> None:
        named = [
            {"first_name": "Ida", "last_name": "Nagel", "company": "Birch", "phone": "030 12345678"},
            {"first_name": "Tomas", "last_name": "Nagel", "company": "Larch", "birth_date": "1990-01-02"},
            {"first_name": "Zoë", "last_name": "O'Müller", "company": "Birch"},
        ]
        others = [{"last_name": "Smith", "company": "Oak Ltd"} for _ in range(300)]
        create([{**one, "email": f"c{n}@example.org"} for n, one in enumerate(named + others)])

    def found(self, text: str, fields: Sequence[str] = FIELDS) -> set[int]:
        keys, warnings = search(PersonContact, fields, text)
        self.assertEqual(warnings, [], text)
        return keys

    def test_words_can_be_in_columns_and_in_personal_fields(self) -> None:
        for text, want in (
            ("Nagel Birch", {1}),
            ("birch ida nagel", {1}),
            ('"da" Birch', {1}),
            ("Z Birch", {3}),
            ("zoe omuller Birch", {3}),
            ("Nagel 030 1234", {1}),
            ("030 5678", {1}),
            ("Tomas Birch", set()),
            ("Birch Nagel " + " ".join("example.org"[:end] for end in range(1, 12)), {1}),
        ):
            self.assertEqual(self.found(text), want, text)

    def test_the_whole_text_still_matches_loosely(self) -> None:
        self.assertEqual(self.found("Nagel, Ida"), {1})
        self.assertEqual(self.found('"Nagel Ida"'), {1})
        self.assertEqual(self.found("+49 (0)30 1234 5678", ["=phone", "company"]), {1})
        self.assertEqual(self.found("agel", ["^last_name"]), {1, 2})
        self.assertEqual(self.found("agel", ["@last_name"]), {1, 2})

    def test_a_phone_number_in_groups_takes_one_search(self) -> None:
        for text, want in ("030 12 34 56 78", {1}), ("+49 30 12 34", {1}), ("030 78 56 34 12", set()):
            with mock.patch.object(_admin_sources, "find", wraps=_admin_sources.find) as find:
                self.assertEqual(self.found(text), want, text)
            self.assertEqual(find.call_count, 1, text)

    def test_a_named_lookup_stays_exact(self) -> None:
        fields = "last_name__istartswith", "first_name__istartswith"
        self.assertEqual(self.found("agel", fields), set())
        self.assertEqual(self.found("T Nag", fields), {2})

    def test_all_words_are_in_the_same_related_row(self) -> None:
        PersonContact.objects.filter(pk__in=[1, 2]).update(boss=3)
        fields = "staff__first_name", "staff__company"
        self.assertEqual(self.found("Ida Birch", fields), {3})
        self.assertEqual(self.found("Ida Larch", fields), set())

    def test_a_common_word_does_not_use_up_the_budget(self) -> None:
        for text, want in ("example.org Birch", 2), ("Nagel example.org Birch", 1), ("Oak Ltd", 300), ("Ida Oak", 0):
            with counted_people() as counted:
                self.assertEqual(len(self.found(text)), want, text)
            self.assertLessEqual(len(counted), 10, text)

    def test_words_that_no_column_has_take_one_request(self) -> None:
        self.found("Ida")
        with requests() as calls:
            self.assertEqual(self.found("Ida Nagel example.org"), {1})
        self.assertEqual(len(calls), 1)

    def test_too_many_hits_and_short_words_give_a_warning(self) -> None:
        with mock.patch("cloakroom.django._connection.MAX_PEOPLE", 100):
            self.assertEqual(self.found("example.org Birch"), {1, 3})
            self.assertRegex(str(search(PersonContact, self.FIELDS, "Smith Oak")), "may be missing: more than 100")
            self.assertRegex(str(search(PersonContact, self.FIELDS, "Smith org")), "not searched: more than 100")
        self.assertRegex(str(search(PersonContact, self.FIELDS, "z b")), "may be missing: no word")

    def test_a_used_up_budget_keeps_the_hits_of_the_whole_text(self) -> None:
        refusal = CloakroomError("budget", "the budget is used up", 429)
        with mock.patch("cloakroom.django._admin_search.read_current", side_effect=refusal):
            keys, warnings = search(PersonContact, self.FIELDS, "Nagel t")
        self.assertEqual(keys, {2})
        self.assertRegex(str(warnings), "may be missing: the budget")

    def test_a_field_without_an_index_leaves_the_others_searchable(self) -> None:
        keys, warnings = search(PersonContact, ["birth_date", "last_name", "company"], "Nagel Birch")
        self.assertEqual(keys, {1})
        self.assertRegex(str(warnings), "birth_date was not searched")

    def test_a_pending_value_is_found(self) -> None:
        row = PersonContact.objects.get(pk=1)
        row.last_name = "Fenn"
        row.save()
        self.assertEqual([self.found("Fenn Birch"), self.found("Nagel Birch")], [{1}, set()])

    def test_a_pending_value_is_found_with_a_stored_one(self) -> None:
        PersonContact.objects.filter(pk=3).update(company="Fenn Ltd")
        row = PersonContact.objects.get(pk=1)
        row.last_name = "Fenn"
        row.save()
        self.assertEqual(self.found("Ida Fenn"), {1})

    def test_a_restricted_person_is_found_only_by_columns(self) -> None:
        row = PersonContact.objects.create(pk=1000, last_name="Quell", company="Elm")
        flag(row, restrictions={"*": True})
        self.assertEqual([self.found("Elm"), self.found("Quell Elm"), self.found("Q Elm")], [{row.pk}, set(), set()])

    def test_autocomplete_finds_words_in_different_fields(self) -> None:
        self.client.force_login(customer("root", is_staff=True, is_superuser=True))
        bob = customer("bob", "Voss", points=77)
        customer("eve", "Voss")
        query = {"app_label": "features", "model_name": "order", "field_name": "customer", "term": "voss 77"}
        results = self.client.get("/admin/autocomplete/", query).json()["results"]
        self.assertEqual([one["id"] for one in results], [str(bob.pk)])

    def test_autocomplete_keeps_its_hits_if_the_budget_ends_after_the_whole_text(self) -> None:
        self.client.force_login(customer("root", is_staff=True, is_superuser=True))
        bob = customer("bob", "Voss", "Bob77")
        customer("eve", "Voss", "Eve", points=77)
        refusal = CloakroomError("budget", "the budget is used up", 429)
        query = {"app_label": "features", "model_name": "order", "field_name": "customer"}
        with mock.patch("cloakroom.django._admin_search.read_current", side_effect=refusal) as read:
            for term, want in ("voss 77", str(bob.pk)), ("eve 77", ""):
                read.reset_mock()
                results = self.client.get("/admin/autocomplete/", {**query, "term": term}).json()["results"]
                self.assertEqual([one["id"] for one in results], [want])
                read.assert_called()

    def test_the_list_shows_a_row_once(self) -> None:
        self.client.force_login(customer("root", is_staff=True, is_superuser=True))
        Order.objects.create().guests.set(Guest.objects.create(last_name=name) for name in ("Noether", "Noethe"))
        self.assertEqual(self.client.get("/admin/features/order/", {"q": '"oeth" n'}).context["cl"].result_count, 1)
