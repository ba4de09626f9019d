import random
import threading
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from django.db import IntegrityError, connection, transaction
from django.test import TransactionTestCase, skipUnlessDBFeature

from cloakroom import CloakroomError
from cloakroom.django import _order, _save, client

from .helpers import OwnNode, customer, fresh, requests, rolled_back, sync, usernames
from .models import Customer, Guest, Staff

UPSERT = {"update_conflicts": True, "unique_fields": ["pk"], "update_fields": ["points"]}


def people(numbers):
    return [Customer(username=f"user{n}", email=f"user{n}@example.org") for n in numbers]


def import_people(numbers, **options):
    with transaction.atomic():
        return Customer.objects.bulk_create(people(numbers), **options)


class Bulk(OwnNode, TransactionTestCase):
    def test_an_import_is_batched(self):
        with requests() as calls:
            rows = import_people(range(1100))
        self.assertLess(len(calls), 20)  # SQLite inserts few rows in a statement
        self.assertEqual([fresh(rows[n]).email for n in (0, 1099)], ["user0@example.org", "user1099@example.org"])
        self.assertRaises(IntegrityError, customer, "user7")
        self.assertEqual(sync(), "ok")

    def test_large_values_are_sent_in_parts(self):
        def refuse_large(send):
            def deposit(values):
                if len(values) > 2:
                    raise CloakroomError("too-large", "the body is too large")
                return send(values)

            return deposit

        with mock.patch.object(_save, "deposit_unless_taken", refuse_large(_save.deposit_unless_taken)):
            import_people(range(5))
        self.assertEqual(usernames(Customer.objects.order_by("pk")), [f"user{n}" for n in range(5)])

    def test_duplicates_are_refused_and_a_failed_import_can_be_repeated(self):
        ada = customer("user9")
        for numbers in [1, 2, 1], [1, 2, 1], [3, 9]:
            for size in None, 1:
                self.assertRaisesRegex(IntegrityError, "email|username", import_people, numbers, batch_size=size)
        import_people(range(6))
        self.assertEqual(usernames(Customer.objects.order_by("pk")), [f"user{n}" for n in (9, *range(6))])
        self.assertEqual((fresh(ada).email, sync()), ("user9@example.org", "ok"))

    def test_an_error_names_the_instance(self):
        customer("user2")
        self.assertRaisesRegex(IntegrityError, "index 2 ", import_people, range(4))
        self.assertRaisesRegex(CloakroomError, "email.*index 1 ", import_people, [7, "@", 8])

    def test_a_copy_is_a_new_person(self):
        first = Guest.objects.create(last_name="Noether")
        copy = fresh(first)
        copy.pk = None
        with transaction.atomic():
            Guest.objects.bulk_create([copy])
        first.delete()
        self.assertEqual(Guest.objects.get().last_name, "Noether")

    def test_an_upsert_leaves_nobody_without_a_row(self):
        ada = customer("ada")
        for options in {"ignore_conflicts": True}, UPSERT, {**UPSERT, "update_fields": ["pseudonym"]}:
            for model, size in (Customer, None), (Staff, 1):
                rows = [model(pk=ada.pk + 1, username="bob"), model(pk=ada.pk, username="eve", points=1)]
                with transaction.atomic(), self.assertRaisesRegex(IntegrityError, "update_or_create"):
                    model.objects.bulk_create(rows, size, **options)
                self.assertEqual(list(Customer.objects.values_list("pseudonym", "points")), [(ada.pseudonym, 0)])
        self.assertEqual(sync(), "ok")

    def test_an_upsert_that_leaves_nobody_behind_works(self):
        import_people([1], ignore_conflicts=True)
        ada = Customer.objects.get()
        ada.points = 1
        ada.last_name = "King"  # like a column, it is not among the update_fields
        with transaction.atomic():
            Customer.objects.bulk_create([ada, *people([2])], **UPSERT)
            Customer.objects.bulk_create([ada, Customer(pk=ada.pk)], ignore_conflicts=True)
        rows = [(row.username, row.last_name, row.points) for row in Customer.objects.order_by("pk")]
        self.assertEqual((rows, sync()), ([("user1", "", 1), ("user2", "", 0)], "ok"))

    def beside_an_import(self, name, commits):
        """Sign up during a large import, which ends when the sign-up is over or waits for a lock."""

        def sign_up():
            try:
                return customer(name)
            finally:
                over.set()
                connection.close()

        over = threading.Event()
        waits = """SELECT 1 FROM pg_locks JOIN pg_database d ON d.oid = database
            WHERE NOT granted AND datname = current_database()"""
        with ThreadPoolExecutor(1) as pool, mock.patch("cloakroom.django._unique._MAX_LOCKS", 4), transaction.atomic():
            import_people(range(3))
            result, cursor = pool.submit(sign_up), connection.cursor()
            while not over.wait(0.002) and not cursor.execute(waits).fetchone():
                pass
            waited = not over.is_set()
            transaction.set_rollback(not commits)
        return waited, type(result.exception() or result.result()).__name__

    @skipUnlessDBFeature("has_select_for_update")
    def test_only_a_write_of_the_same_value_waits_for_an_import(self):
        self.assertEqual(self.beside_an_import("visitor", commits=False), (False, "Customer"))
        self.assertEqual(self.beside_an_import("visitor", commits=False), (False, "_TakenError"))
        self.assertEqual(self.beside_an_import("user1", commits=False), (True, "Customer"))
        Customer.objects.all().delete()
        self.assertEqual(self.beside_an_import("user1", commits=True), (True, "_TakenError"))
        self.assertEqual((Customer.objects.get(email="user1@example.org").username, sync()), ("user1", "ok"))

    def test_a_sort_reads_few_people_of_other_tables(self):
        with rolled_back():
            Guest.objects.bulk_create(Guest(last_name=f"Abel {n}") for n in range(300))
        names = [f"Zuse {n // 2:02}" for n in range(40)]
        random.Random(1).shuffle(names)
        with mock.patch("cloakroom.django._connection.MAX_PEOPLE", 100), mock.patch.object(_order, "_MAX_ARRANGED", 12):
            for count, searches in (3, 0), (40, 1):
                for n in range(Customer.objects.count(), count):
                    customer(f"user{n}", names[n])
                with requests() as calls:
                    page = [row.last_name for row in Customer.objects.order_by("last_name")[:20]]
                self.assertEqual(page, sorted(names[:count])[:20])
                self.assertEqual([call.path for call in calls].count("/v1/search"), searches)
            rows = [(row.last_name, row.pk) for row in Customer.objects.order_by("-last_name", "-pk")]
            self.assertEqual((len(rows), rows), (40, sorted(rows, reverse=True)))
        self.assertEqual(len(client().search("last_name", contains="abel", limit=1000).ids), 300)
