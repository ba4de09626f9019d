"""Compares the order of a query's rows with a sort in Python. SEED chooses another run."""

import os
import random
import sqlite3
from unittest import mock
from uuid import UUID

from django.db import connection, transaction
from django.test import TestCase, TransactionTestCase

from cloakroom.django import client

from .helpers import OwnNode
from .models import Guest

SEED = int(os.environ.get("SEED", "1"))


def in_order(values, descending):
    """Return the keys by their values. Those without one come last, and the higher key wins a tie."""
    keys = sorted(values, reverse=True)
    named = sorted((key for key in keys if values[key] is not None), key=values.get, reverse=descending)
    return named + [key for key in keys if values[key] is None]


class StoredPeople(OwnNode, TransactionTestCase):
    def test_rows_follow_the_names(self):
        draw = random.Random(SEED)
        names = ["".join(draw.choices("abcde", k=3)) for _ in range(300)] + [""] * 5
        draw.shuffle(names)
        with transaction.atomic():
            guests = Guest.objects.bulk_create(Guest(last_name=name) for name in names)
        values = {guest.pk: name or None for guest, name in zip(guests, names, strict=True)}
        for guest in draw.sample([guest for guest in guests if guest.pseudonym], 5):
            client().erase(guest.pseudonym)
            values[guest.pk] = None
        for key, descending in ("last_name", False), ("-last_name", True):
            rows, want = Guest.objects.order_by(key, "-pk").values_list("pk", flat=True), in_order(values, descending)
            for page in slice(0, 5), slice(150, 170), slice(280, 400), slice(None):
                self.assertEqual(list(rows[page]), want[page], (key, page))


class GivenRanks(TestCase):
    """The node ranks nobody here, so that there can be many people."""

    def setUp(self):
        self.random = random.Random(SEED)

    def check(self, people):
        """Rank the people. Some of them have a row, and some rows have no rank or no pseudonym."""
        ranks = {person: self.random.randrange(len(people) // 2 + 1) for person in people}
        unranked = self.people(20)
        unranked += [UUID(int=person.int ^ (1 << 127)) for person in people[:20]]  # these end like ranked people
        rows = [*self.random.sample(people, min(len(people), 300)), *unranked, None, None]
        self.random.shuffle(rows)
        prepare = Guest._meta.get_field("pseudonym").get_db_prep_value
        with connection.cursor() as cursor:
            cursor.execute(f"DELETE FROM {Guest._meta.db_table}")
            cursor.executemany(
                f"INSERT INTO {Guest._meta.db_table} (id, pseudonym) VALUES (%s, %s)",
                [(pk, prepare(person, connection)) for pk, person in enumerate(rows, 1)],
            )
        want = in_order({pk: ranks.get(person) for pk, person in enumerate(rows, 1)}, descending=False)
        with mock.patch("cloakroom.django._query.rank", lambda _, keys, at, __: {keys[at].expression: ranks}):
            for key in "last_name", "-last_name":  # ranks are already in the key's direction
                found = Guest.objects.order_by(key, "-pk").values_list("pk", flat=True)
                self.assertEqual(list(found), want, (key, len(people)))
                self.assertEqual(list(found.distinct()), want, (key, len(people)))

    def people(self, count):
        return [UUID(int=self.random.getrandbits(128), version=4) for _ in range(count)]

    def test_any_number_of_people(self):
        for count in 0, 1, 8, 9, 200:
            self.check(self.people(count))

    def test_pseudonyms_that_begin_or_end_alike(self):
        self.check([UUID(int=i, version=4) for i in range(100)])
        self.check([UUID(int=i << 64, version=4) for i in range(100)])

    def test_more_people_than_sqlite_has_parameters(self):
        if connection.vendor == "sqlite":
            connection.ensure_connection()
            before = connection.connection.setlimit(sqlite3.SQLITE_LIMIT_VARIABLE_NUMBER, 9000)
            self.addCleanup(connection.connection.setlimit, sqlite3.SQLITE_LIMIT_VARIABLE_NUMBER, before)
        self.check(self.people(10_000))
