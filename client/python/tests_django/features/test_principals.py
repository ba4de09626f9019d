"""No token finishes another's write."""

import itertools
import logging
from unittest import mock

from django.db import connection, connections, transaction
from django.test import TransactionTestCase
from django.utils import timezone

from cloakroom import CloakroomError
from cloakroom.django import as_actor, client
from cloakroom.django._connection import states
from cloakroom.django._pending import PendingWrite

from .grants import Grants
from .helpers import crash_after_commit, customer, fresh, requests, sync
from .models import Customer

READS = "read,resolve,search,schema-read"
WRITES = f"{READS},deposit,update,schedule-erase"
IGNORE = "--without-rows", "ignore"  # the node keeps the people of earlier tests
OLD_ROW = """INSERT INTO cloakroom_pendingwrite (person, action, field, retry_at)
VALUES (%s, 'update', 'last_name', '2020-01-01 10:00:00')"""
NUMBERS = itertools.count()


def rename(row, name):
    row = fresh(row)
    row.last_name = name
    row.save()


def stored(row):
    return client().get(row.pseudonym, linearizable=True).fields.get("last_name")


def state(row):
    return states([row.pseudonym])[row.pseudonym]


def commit_later():
    PendingWrite.objects.update(retry_at=timezone.now())
    customer(f"later{next(NUMBERS)}")


def old_node():
    """A node of 0.12.0 does not tell a token its grant."""
    return mock.patch("cloakroom.django._commit.grant", return_value=None)


class Principals(Grants, TransactionTestCase):
    def setUp(self):
        super().setUp()
        self.enterContext(mock.patch.object(logging.getLogger("cloakroom"), "handlers", [logging.NullHandler()]))

    def script(self, actions=WRITES, flags="--all-fields"):
        name = f"script{next(NUMBERS)}"
        self.operate(f"principals create {name} --action {actions} {flags} --purpose shop --out {name}")
        return name

    def test_a_write_that_the_grant_lacks_raises_before_the_commit(self):
        for name, write, lacking in (
            (self.script(READS), lambda: rename(self.ada, ""), "action update"),
            (self.script(READS), lambda: fresh(self.ada).delete(), "action schedule-erase"),
            (self.script(f"{READS},deposit"), lambda: rename(self.ada, "King"), "action update"),
            (self.script(READS), lambda: Customer(pseudonym=self.ada.pseudonym).save(), "action deposit"),
        ):
            with self.subTest(lacking), self.grant(name), requests() as calls:
                self.assertRaisesRegex(CloakroomError, f"{name} lacks the {lacking}", write)
                self.assertNotIn("/v1/subjects/batch", [call.path for call in calls])
        self.assertEqual((sync(*IGNORE), fresh(self.ada).last_name), ("ok", "Voss"))

    def test_a_widened_grant_works_at_once(self):
        name = self.script(READS)
        with self.grant(name):
            self.assertRaises(CloakroomError, rename, self.ada, "")
            self.operate(f"principals update {name} --add --action update")
            rename(self.ada, "")
        self.assertIsNone(stored(self.ada))

    def test_a_reader_cannot_cancel_a_pending_write(self):
        with crash_after_commit():
            self.ada.email = "king@example.org"
            self.ada.save()
        self.ada.email = "ada@example.org"
        with self.grant(self.script(READS)):
            self.assertRaisesRegex(CloakroomError, "action update", self.ada.save)
        self.assertEqual((sync(*IGNORE), fresh(self.ada).email), ("ok", "king@example.org"))

    def test_a_write_waits_for_its_principal(self):
        bob = customer("bob")
        name = self.script()
        with self.grant(name), crash_after_commit():
            rename(self.ada, "King")
            fresh(bob).delete()
            eve = customer("eve")
        commit_later()
        row = fresh(self.ada)
        row.first_name = "Ida"
        row.save()
        self.assertEqual(state(eve), "provisional")
        self.assertRegex(sync(*IGNORE), f"2 writes wait for {name}.* --finish-for {name}")
        self.assertEqual((stored(self.ada), state(bob), state(eve)), ("Voss", "stored", "stored"))
        with self.grant(name):
            commit_later()
        self.assertEqual((sync(*IGNORE), stored(self.ada), state(bob)), ("ok", "King", "erasure-scheduled"))

    def test_a_budget_holds_until_the_command_is_told(self):
        rows = [customer(f"bob{n}", "Berg") for n in range(4)]
        name = self.script(flags="--all-fields --change-budget 2/1h")
        with self.grant(name):
            with transaction.atomic():
                for row in rows:
                    rename(row, "")
            self.assertRaisesRegex(CloakroomError, "budget", rename, self.ada, "")
        rename(self.ada, "King")
        commit_later()
        self.assertIn(f"2 writes wait for {name}", sync(*IGNORE, "--finish-for", "another"))
        self.assertEqual([stored(row) for row in rows].count("Berg"), 2)
        self.operate(f"principals revoke {name}")
        self.assertEqual(sync(*IGNORE, "--finish-for", name), "ok")
        self.assertEqual([stored(row) for row in rows], [None] * 4)

    def test_a_later_write_replaces_that_of_another_principal(self):
        with self.grant(self.script()), crash_after_commit():
            rename(self.ada, "Byron")
        rename(self.ada, "King")
        self.assertEqual((sync(*IGNORE), stored(self.ada)), ("ok", "King"))

    def test_an_erasure_ends_the_update_of_another_principal(self):
        with self.grant(self.script()), crash_after_commit():
            rename(self.ada, "Byron")
        fresh(self.ada).delete()
        self.assertEqual((sync(*IGNORE), PendingWrite.objects.count()), ("ok", 0))

    def assert_refusals_are_final(self, bob, by):
        commit_later()
        for flags in IGNORE, (*IGNORE, "--finish-for", by):
            said = sync(*flags)
            self.assertIn(f"Customer {self.ada.pk}: the node has refused a change of last_name by {by}", said)
            self.assertIn(f"{bob.pseudonym} has no row, and the node has refused their erasure by {by}", said)
        with mock.patch("cloakroom.django.management.commands.cloakroom_sync.search", return_value=[]):
            self.assertIn("refused their erasure", sync("--without-rows", "erase"))
        self.assertEqual((fresh(self.ada).last_name, stored(self.ada), state(bob)), ("Voss", "Voss", "stored"))

    def test_a_refusal_after_the_commit_is_final(self):
        bob = customer("bob")
        name = self.script()
        with self.grant(name), transaction.atomic():
            rename(self.ada, "King")
            fresh(bob).delete()
            self.operate(f"principals update {name} --action {READS}")
        self.assert_refusals_are_final(bob, name)
        rename(self.ada, "King")
        client().erase(bob.pseudonym)
        self.assertEqual(sync(*IGNORE), "ok")

    def test_a_refusal_of_an_old_node_is_final(self):
        bob = customer("bob")
        with old_node():
            with self.grant(self.script(READS)):
                rename(self.ada, "")
                fresh(bob).delete()
            self.assert_refusals_are_final(bob, "a token")
        with mock.patch("django.core.management.base.OutputWrapper.write") as write:
            self.assertEqual(sync(*IGNORE, "--discard-pending"), "ok")
        self.assertRegex(str(write.mock_calls), f"{bob.pseudonym} has no row.* is not erased")

    def test_a_refused_claim_is_final(self):
        person = client().deposit({"username": "eve"}, provisional=True).id
        with old_node(), self.grant(self.script(READS)):
            eve = Customer.objects.create(pseudonym=person)
        self.assertIn(f"Customer {eve.pk}: the node has refused the claim", sync(*IGNORE))
        self.assertEqual(states([person])[person], "provisional")

    def test_only_the_command_finishes_a_write_without_a_principal(self):
        with connection.cursor() as cursor:
            cursor.execute(OLD_ROW, [self.ada.pseudonym.hex])
        for node in old_node(), mock.patch.dict({}):
            with node:
                commit_later()
                row = fresh(self.ada)
                row.first_name += "a"
                row.save()
                with self.grant(self.script(READS)):
                    self.assertIn("1 writes wait", sync(*IGNORE))
        self.assertEqual(client().get(self.ada.pseudonym).fields["first_name"], "Adaaa")
        self.assertEqual((stored(self.ada), sync(*IGNORE), stored(self.ada)), ("Voss", "ok", None))

    def test_a_purpose_that_withholds_a_draft_does_not_end_its_write(self):
        with self.grant("billing"), crash_after_commit(), mock.patch.object(client(), "_purpose", "shop"):
            rename(self.ada, "King")
        with self.grant("billing"), mock.patch.dict("cloakroom.django._commit._known", clear=True):
            commit_later()
        self.assertEqual((sync(*IGNORE, "--finish-for", "billing"), stored(self.ada)), ("ok", "King"))

    def test_an_erasure_that_finds_nobody_is_checked(self):
        with mock.patch.object(client(), "erase", side_effect=CloakroomError("not-found", "another domain", 404)):
            fresh(self.ada).delete()
        self.assertIn(f"{self.ada.pseudonym} has no row", sync(*IGNORE))

    def test_each_write_keeps_its_actor(self):
        rows = [customer(f"bob{n}") for n in range(4)]
        with crash_after_commit():
            rename(self.ada, "Nobody")
            with as_actor("first"):
                rename(rows[0], "First")
        vars(connections["default"]).pop("cloakroom_writes")
        PendingWrite.objects.update(retry_at=timezone.now())
        with requests() as calls, as_actor("second"), transaction.atomic():
            for row in rows[1:]:
                rename(row, "Second")
        actors = {call.path.split("/")[-1]: call.actor for call in calls if call.method == "PATCH"}
        got = [actors[str(row.pseudonym)] for row in (self.ada, *rows)]
        self.assertEqual(got, [None, "first", "second", "second", "second"])
