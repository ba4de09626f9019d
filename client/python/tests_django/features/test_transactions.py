import socket
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from unittest import mock

import django
from django.db import IntegrityError, connection, transaction
from django.test import TransactionTestCase, override_settings, skipUnlessDBFeature
from django.utils import timezone
from django.views.debug import ExceptionReporter

from cloakroom import CloakroomError
from cloakroom.django._connection import deposit_all
from cloakroom.django._pending import PendingWrite

from .helpers import OwnNode, crash_after_commit, customer, flag, fresh, requests, rolled_back, sync, usernames
from .models import Customer, Guest, Member, Staff


class Transactions(OwnNode, TransactionTestCase):
    def away(self):
        closed = self.enterContext(socket.socket())
        closed.bind(("127.0.0.1", 0))
        address = f"http://127.0.0.1:{closed.getsockname()[1]}"
        return override_settings(CLOAKROOM={**self.options, "addresses": address, "retries": 0})

    def stored(self, row):
        person = self.node.client.get(row.pseudonym, purpose="shop")
        return person and person.fields

    def assert_claimed(self, row):
        with self.assertRaisesRegex(CloakroomError, "already in use"):
            self.node.client.deposit({"username": row.username})

    def test_a_rollback_frees_the_address_and_a_commit_keeps_it(self):
        with rolled_back():
            customer("ada")
        with transaction.atomic():
            with rolled_back():
                customer("ada")
            ada = customer("ada")
        self.assert_claimed(ada)
        self.assertRaises(IntegrityError, customer, "ada")
        self.assertEqual((usernames(Customer.objects.all()), sync()), (["ada"], "ok"))

    def test_changes_and_deletions_wait_for_the_commit(self):
        ada = customer("ada", "Lovelace", "Ada")
        before = self.stored(ada)
        with rolled_back():
            ada.email, ada.last_name, ada.first_name = "king@example.org", "King", ""
            ada.save()
            self.assertEqual((fresh(ada).last_name, fresh(ada).first_name, self.stored(ada)), ("King", "", before))
            fresh(ada).delete()
        self.assertEqual(self.stored(ada), before)
        ada.save()
        self.assertEqual(self.stored(ada), {"username": "ada", "email": "king@example.org", "last_name": "King"})
        self.assertEqual(self.node.client.search("email", equals="king@example.org").ids, [ada.pseudonym])
        customer("other", email="ada@example.org")

    def test_a_committed_change_leaves_no_copy(self):
        ada = customer("ada")
        ada.last_name, ada.email = "King", "ADA@example.org"
        ada.save()
        self.assertEqual(self.stored(ada), {"username": "ada", "email": "ADA@example.org", "last_name": "King"})
        self.assertEqual(self.node.client.search("last_name", equals="King").ids, [ada.pseudonym])

    def test_a_new_row_is_saved_again_after_a_rollback(self):
        with rolled_back():
            ada = customer("ada")
        ada.save()
        self.assert_claimed(fresh(ada))

    def test_every_kind_of_deletion_erases(self):
        rows = [customer(name) for name in "abc"] + [Member.objects.create(username="d")]
        rows.append(Guest.objects.create(host=rows[0]))
        Member.objects.get().delete(keep_parents=True)
        self.assertTrue(self.stored(rows[3]))
        Staff.objects.get(username="b").delete()
        Customer.objects.only("points").delete()
        self.assertEqual([self.stored(row) for row in rows], [None] * 5)
        customer("a")

    def test_a_deleted_instance_keeps_its_values(self):
        ada = fresh(customer("ada"))
        ada.delete()
        self.assertEqual(ada.email, "ada@example.org")

    def test_bulk_create_needs_a_transaction(self):
        if django.VERSION >= (6, 0):  # earlier versions always open one
            self.assertRaisesRegex(Exception, "atomic", Customer.objects.bulk_create, [Customer(username="ada")])
        with transaction.atomic():
            Customer.objects.bulk_create([Customer(username="ada")])
        self.assert_claimed(Customer.objects.get())

    def test_a_crash_after_the_commit_loses_nothing(self):
        bob, eve = customer("bob"), customer("eve")
        with crash_after_commit():
            ada = customer("ada")
            bob.email = "robert@example.org"
            bob.save()
            fresh(eve).delete()
        for address in "ada@example.org", "robert@example.org":
            self.assertRaises(IntegrityError, customer, "other", email=address)
        PendingWrite.objects.update(retry_at=timezone.now())
        customer("next")
        self.assert_claimed(ada)
        self.assertEqual((fresh(bob).email, self.stored(eve), PendingWrite.objects.count()), (bob.email, None, 0))

    def test_a_loss_is_reported(self):
        with crash_after_commit():
            ada, bob = customer("ada"), customer("bob")
        self.node.client.deposit({"email": "ada@example.org"})  # by another application
        self.node.client.erase(bob.pseudonym)
        with self.assertLogs("cloakroom", "ERROR") as logs:
            self.assertRegex(sync(), f"{bob.pk}: the person is erased.*\n.* {ada.pk}: the person lost a unique value")
        self.assertEqual(len(logs.output), 2)
        ada.email = "king@example.org"
        ada.save()
        bob.delete()
        self.assertEqual(sync("--without-rows", "ignore"), "ok")

    def test_a_cluster_that_is_away_during_a_save(self):
        ada, away = customer("ada", "Lovelace"), self.away()
        with away:
            self.assertRaises(CloakroomError, customer, "bob")
            ada.last_name, ada.points = "King", 3
            self.assertRaises(CloakroomError, ada.save)
            self.assertRaises(CloakroomError, lambda: fresh(ada).last_name)
            with self.assertLogs("cloakroom"):
                self.assertEqual(fresh(ada).get_display_name(), str(ada))
        self.assertEqual([(row.last_name, row.points) for row in Customer.objects.all()], [("Lovelace", 0)])
        with self.assertLogs("cloakroom", "ERROR"), transaction.atomic():
            ada.save()
            bob = customer("bob")
            away.enable()
        self.assertIn("no answer", sync())
        away.disable()
        self.assertEqual((sync(), fresh(ada).last_name), ("ok", "King"))
        self.assert_claimed(bob)

    def test_a_held_person_is_erased_after_the_hold(self):
        ada = customer("ada")
        flag(ada, hold=True)
        with self.assertLogs("cloakroom", "ERROR"):
            fresh(ada).delete()
            self.assertIn("1 writes are pending", sync())
        flag(ada, hold=False)
        self.assertEqual((sync(), self.stored(ada)), ("ok", None))

    def test_only_a_deposit_without_an_id_says_when_its_key_was_drawn(self):
        with requests() as calls:
            first = deposit_all([{"username": "ada"}])[0]
            deposit_all([{"username": "ada"}], id=first["id"])
        self.assertEqual([bool(call.drawn) for call in calls], [True, False])

    def test_a_change_shows_during_a_hold_and_the_last_one_wins(self):
        ada = customer("ada")
        flag(ada, hold=True)
        with self.assertLogs("cloakroom", "ERROR"):
            for name in "Byron", "King":
                ada.last_name, ada.email = name, f"{name}@example.org"
                ada.save()
                self.assertIn("2 writes are pending", sync())
                self.assertEqual(Customer.objects.get(email=ada.email).last_name, name)
        flag(ada, hold=False)
        self.assertEqual((sync(), self.stored(ada)["email"]), ("ok", "King@example.org"))
        self.assertEqual(self.node.client.search("last_name", equals="Byron").ids, [])

    def test_a_pending_change_can_be_discarded(self):
        ada = customer("ada", "Lovelace")
        with crash_after_commit():
            ada.last_name = "undefined"
            ada.save()
        self.assertEqual((sync("--discard-pending"), fresh(ada).last_name), ("ok", "Lovelace"))

    def test_an_error_report_has_no_value_and_no_token(self):
        ada = customer("ada")
        ada.last_name = "Lovelace"
        for call in (
            ada.save,
            ada.full_clean,
            Customer.objects.filter(last_name="Lovelace").count,
            fresh(ada).get_username,
        ):
            try:
                with self.away():
                    call()
                self.fail(call)
            except CloakroomError as error:
                report = ExceptionReporter(None, type(error), error, error.__traceback__.tb_next, is_email=True)
                self.assertNotRegex(report.get_traceback_html(), f"Lovelace|ada@|{self.node.token}")

    @skipUnlessDBFeature("has_select_for_update")
    def test_overlapping_transactions_take_turns(self):
        def work(names):
            with transaction.atomic():
                for name in names:
                    customer(name, email=name)
                    start.wait(30)
            for _ in range(30):
                with transaction.atomic():
                    row = Customer.objects.select_for_update().get(pk=ada.pk)
                    row.address["n"] += 1
                    row.save()
            connection.close()

        ada, start = customer("ada", address={"n": 0}), threading.Barrier(2)
        with ThreadPoolExecutor(2) as pool:
            list(pool.map(work, [["info@a.example", "sales@a.example"], ["sales@b.example", "info@b.example"]]))
        self.assertEqual(fresh(ada).address, {"n": 60})

    @skipUnlessDBFeature("has_select_for_update")
    def test_of_two_simultaneous_sign_ups_one_wins(self):
        def sign_up(spelling):
            start.wait()
            with suppress(IntegrityError), transaction.atomic():
                customer(f"{spelling[:1] == 'A'}{number}", email=spelling)
            connection.close()

        for number in range(10):
            start = threading.Barrier(2)
            with ThreadPoolExecutor(2) as pool:
                list(pool.map(sign_up, [f"Ada{number}@example.org", f"ada{number}@example.org"]))
        self.assertEqual(
            sorted(row.email.lower() for row in Customer.objects.all()), [f"ada{n}@example.org" for n in range(10)]
        )

    @skipUnlessDBFeature("has_select_for_update")
    def test_a_save_does_not_replace_the_person_of_a_row_that_was_just_inserted(self):
        def insert():
            customer("bob", "Babbage", pk=7)
            connection.close()

        def lock_and_lose_the_race(db):
            found = lock(db)
            with ThreadPoolExecutor(1) as pool:
                pool.submit(insert).result()
            return found

        ada = Customer(pk=7, username="ada", email="ada@example.org")
        lock = ada._lock
        with mock.patch.object(ada, "_lock", lock_and_lose_the_race):
            self.assertRaises(IntegrityError, ada.save)
        self.assertEqual((sync(), usernames(Customer.objects.all())), ("ok", ["bob"]))
