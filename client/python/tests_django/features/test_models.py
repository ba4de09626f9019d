import copy
import io
import json
import pickle
from datetime import date
from unittest import mock
from uuid import uuid4

from django.core.exceptions import ImproperlyConfigured, ValidationError
from django.core.management import call_command
from django.db import DataError, IntegrityError, connection, models, transaction
from django.db.models import F
from django.db.models.functions import Lower
from django.db.models.signals import post_delete, post_save, pre_delete, pre_save
from django.forms import modelform_factory
from django.test import SimpleTestCase, TestCase
from django.test.utils import isolate_apps

from cloakroom import CloakroomError
from cloakroom.django import client
from cloakroom.django.models import PersonModel

from .helpers import customer, flag, fresh, requests
from .models import Customer, Guest, Member, Order, Staff

Form = modelform_factory(Customer, fields=["username", "email", "phone", "born"])


class Isolation(TestCase):
    """Each test expects the state of the class, and destroys it."""

    fixtures = ("people",)

    @classmethod
    def setUpTestData(cls):
        cls.ada = customer("ada", "Lovelace")

    def check_and_destroy(self):
        self.assertEqual((self.ada.last_name, fresh(self.ada).last_name), ("Lovelace", "Lovelace"))
        self.assertEqual(Customer.objects.get(email="ada@example.org"), self.ada)
        self.assertEqual(Customer.objects.get(username="grace").born, date(1906, 12, 9))
        with self.captureOnCommitCallbacks(execute=True):
            self.ada.last_name, self.ada.email = "King", "king@example.org"
            self.ada.save()
            Customer.objects.get(pk=70).delete()
        customer("grace", email="ada@example.org")

    test_first = test_second = check_and_destroy


class Values(TestCase):
    def test_values_come_back_in_their_types_and_reach_no_table(self):
        ada = customer("ada", "Lovelace", phone="030 12345678", born=date(1815, 12, 10), address={"city": "London"})
        ada = fresh(ada)
        self.assertEqual(
            (ada.last_name, ada.first_name, ada.phone, ada.born, ada.address),
            ("Lovelace", "", "+493012345678", date(1815, 12, 10), {"city": "London"}),
        )
        ada.address["city"], ada.born, ada.last_name = "Surrey", None, ""
        ada.save()
        self.assertEqual((fresh(ada).address, fresh(ada).born, fresh(ada).last_name), ({"city": "Surrey"}, None, ""))
        with connection.cursor() as cursor:
            for table in connection.introspection.table_names():
                cursor.execute(f"SELECT * FROM {table}")
                self.assertNotRegex(repr(cursor.fetchall()), "Lovelace|London|Surrey|example.org")

    def test_only_get_display_name_has_a_name(self):
        ada = fresh(customer("ada", "Lovelace"))
        staff, label = Staff.objects.get(), f"User {str(ada.pseudonym)[:4]}"
        self.assertEqual([str(ada), repr(ada)], [label, f"<Customer: {label}>"])
        self.assertEqual([ada.get_display_name(), staff.get_display_name()], ["ada", "Lovelace (staff)"])
        self.assertEqual(Guest.objects.create().get_display_name(), "Unknown")
        self.assertNotIn("Lovelace", str(staff))
        dump = io.StringIO()
        call_command("dumpdata", "features", stdout=dump)
        self.assertEqual(json.loads(dump.getvalue())[0]["fields"]["pseudonym"], str(ada.pseudonym))
        self.assertNotRegex(dump.getvalue() + str(pickle.dumps(staff)), "Lovelace")
        self.assertEqual(pickle.loads(pickle.dumps(staff)).last_name, "Lovelace")
        self.assertEqual(pickle.loads(pickle.dumps(Staff.objects.filter(username="ada")))[0].last_name, "Lovelace")
        staff.last_name = "King"
        self.assertEqual(copy.copy(staff).last_name, "King")

    def test_one_request_reads_the_people_of_a_query(self):
        for name in "abc":
            Order.objects.create(customer=customer(name, name * 2))
        for rows in (
            lambda: Customer.objects.order_by("pk"),
            lambda: [order.customer for order in Order.objects.order_by("pk").select_related("customer")],
            lambda: [order.customer for order in Order.objects.order_by("pk").prefetch_related("customer")],
        ):
            with requests() as calls:
                self.assertEqual([row.last_name + row.username for row in rows()], ["aaa", "bbb", "ccc"])
            self.assertEqual(len(calls), 1)

    def test_a_save_writes_the_values_that_the_instance_has(self):
        one, other = fresh(customer("ada", "Lovelace")), Customer.objects.get()
        self.assertEqual(one.last_name, "Lovelace")
        other.last_name, other.first_name, other.points = "King", "Ada", 3
        other.save(update_fields=["last_name"])
        self.assertEqual((fresh(one).first_name, fresh(one).points), ("", 0))
        with requests() as calls:
            fresh(one).save()  # it only asks whether a renewal is due
            one.save(update_fields=["points"])
        self.assertEqual([call.method for call in calls if call.path != "/v1/schema"], ["GET"])
        deferred = Customer.objects.defer("last_name").get()
        self.assertEqual(deferred.username, "ada")
        one.save()
        deferred.save()
        self.assertEqual(fresh(one).last_name, "Lovelace")
        other.save(update_fields=["last_name"])
        one.refresh_from_db(fields=["last_name"])
        self.assertEqual(one.last_name, "King")
        for name in "Byron", "King":
            one.last_name = name
            one.save()
            self.assertEqual(fresh(one).last_name, name)

    def test_instances_and_copies_keep_their_values(self):
        ada = customer("ada", "Lovelace")
        old = [fresh(ada), Staff.objects.get(), copy.copy(ada), copy.deepcopy(ada), copy.deepcopy(fresh(ada))]
        old += [Customer.objects.only("last_name").get(), Customer.objects.defer("points", "email").get()]
        ada.last_name = "King"
        ada.save()
        self.assertEqual({row.last_name for row in old}, {"Lovelace"})

    def test_a_pickle_has_no_value_of_a_save_or_a_filter(self):
        ada = customer("ada", "Lovelace")
        rows = Customer.objects.filter(last_name__in=["Lovelace"], last_name__icontains="ovel")
        self.assertNotIn(b"ovel", pickle.dumps([ada, rows]))
        self.assertEqual(pickle.loads(pickle.dumps(rows)).filter(points=0).get(), ada)

    def test_a_save_does_not_clear_what_a_restriction_hid(self):
        ada = customer("ada", "Lovelace")
        flag(ada, restrictions={"*": True})
        hidden = fresh(ada)
        self.assertEqual(hidden.last_name, "")
        flag(ada, restrictions={"*": False})
        hidden.save()
        self.assertEqual(fresh(ada).last_name, "Lovelace")

    def test_an_emptied_pseudonym_empties_no_value(self):
        ada = fresh(customer("ada", "Lovelace"))
        ada.pseudonym = None
        self.assertEqual(ada.username, "ada")
        ada.save()
        self.assertEqual(fresh(ada).last_name, "Lovelace")

    def test_the_pseudonym_stands_for_the_values(self):
        ada = customer("ada", "Lovelace")
        ada.last_name = "King"
        ada.save(update_fields=[field.name for field in Customer._meta.concrete_fields[1:]])
        ada.pseudonym = uuid4()
        with self.assertRaises(CloakroomError), transaction.atomic():
            ada.save()
        self.assertEqual(fresh(ada).last_name, "King")
        self.assertEqual(Customer._meta.get_field("born").deconstruct()[3], {"blank": True, "null": True})

    def test_a_merge_takes_neither_the_person_nor_blanks_of_a_deleted_row(self):
        kept, double = customer("ada"), customer("double")
        with self.assertRaisesRegex(IntegrityError, "not its pseudonym"), transaction.atomic():
            fresh(double).delete()
            kept.pseudonym = double.pseudonym
            kept.save()
        unread = fresh(double)
        Customer.objects.filter(pk=double.pk)._raw_delete("default")  # as another process does
        client().erase(double.pseudonym)
        self.assertRaises(Customer.DoesNotExist, unread.get_username)

    async def test_an_event_loop_reads_values(self):
        guest = await Guest.objects.acreate(last_name="Noether")
        guest.last_name = "Germain"
        await guest.asave()
        self.assertEqual([row.last_name async for row in Guest.objects.all()], ["Germain"])

    def test_a_row_without_values_gets_its_person_later(self):
        guest, old = Guest.objects.create(last_name=""), Guest.objects.get()
        self.assertEqual((guest.pseudonym, old.last_name), (None, ""))
        guest.last_name = "Noether"
        guest.save(update_fields=["last_name"])
        stale = Guest(pk=guest.pk, last_name="Germain")
        stale.save()
        self.assertEqual((stale.pseudonym, fresh(guest).last_name), (guest.pseudonym, "Germain"))

    def test_the_shortcuts_of_querysets(self):
        ada, created = Customer.objects.get_or_create(username="ada", defaults={"last_name": "Lovelace"})
        again = Customer.objects.update_or_create(username="ADA", defaults={"last_name": "King"})
        self.assertEqual((created, again, fresh(ada).last_name), (True, (ada, False), "King"))
        Guest.objects.bulk_create([Guest(last_name="Noether"), Guest()])
        self.assertEqual([guest.last_name for guest in Guest.objects.all()], ["Noether", "Unknown"])
        self.assertEqual(Customer.objects.only("points").get().last_name, "King")

    def test_a_child_table_shares_the_person(self):
        member = Member.objects.create(username="ada", last_name="Lovelace", level=2)
        member.last_name = "King"
        member.save()
        self.assertEqual(Member.objects.order_by("last_name").get(last_name="King").level, 2)
        self.assertEqual(Customer.objects.get().last_name, "King")

    def test_a_copy_of_a_row_is_a_new_person(self):
        first = Guest.objects.create(last_name="Noether")
        for changes in {}, {"pseudonym": None}:
            row = fresh(first)
            vars(row).update(id=None, **changes)
            row.save()
        self.assertEqual([row.last_name for row in Guest.objects.all()], ["Noether"] * 3)

    def test_signals_see_the_personal_fields(self):
        ada, receiver = customer("ada"), mock.Mock()
        post_save.connect(lambda update_fields, **_: receiver(update_fields), Customer, weak=False, dispatch_uid="t")
        self.addCleanup(post_save.disconnect, sender=Customer, dispatch_uid="t")
        ada.save(update_fields=["last_name", "points"])
        receiver.assert_called_once_with({"last_name", "points"})

    def test_receivers_read_and_change_values(self):
        def receive(instance, signal, **_):
            seen.append(instance.last_name)
            if signal is pre_save:
                instance.last_name = instance.last_name.upper()

        seen = []
        for signal in pre_save, post_save, pre_delete, post_delete:
            signal.connect(receive, Guest)
            self.addCleanup(signal.disconnect, receive, Guest)
        guest = Guest.objects.create(last_name="Abel")
        with self.assertRaisesRegex(Exception, "concrete|Cloakroom"), transaction.atomic():
            Guest.objects.bulk_update([guest], ["last_name"])
        Guest.objects.all().delete()
        self.assertEqual(seen, ["Abel", "ABEL", "ABEL", "ABEL"])

    def test_a_fixture_loads_twice(self):
        for _ in range(2):
            call_command("loaddata", "people", verbosity=0)
        self.assertEqual(Customer.objects.get().last_name, "Hopper")

    def test_an_erased_person_is_empty_and_takes_no_values(self):
        ada = customer("ada", "Lovelace")
        client().erase(ada.pseudonym)
        ada = fresh(ada)
        self.assertEqual((ada.last_name, ada.born, ada.get_display_name()), ("", None, str(ada)))
        ada.save()
        self.assertIn("erased or restricted", str(Form({"username": "ada"}, instance=fresh(ada)).errors))
        ada.last_name = "King"
        self.assertRaisesRegex(CloakroomError, "erased, expired or restricted", ada.save)


@isolate_apps("features")
class Declarations(SimpleTestCase):
    def test_a_field_that_the_database_needs_is_refused(self):
        for meta, options in (
            ({"unique_together": ["id", "name"]}, {}),
            ({"indexes": [models.Index(fields=["-name"], name="i")]}, {}),
            ({"constraints": [models.UniqueConstraint(Lower("name"), name="u")]}, {}),
            ({"constraints": [models.CheckConstraint(condition=~models.Q(name=""), name="c")]}, {}),
            ({}, {"primary_key": True}),
        ):
            body = {"name": models.TextField(**options), "Meta": type("Meta", (), meta), "__module__": __name__}
            with self.assertRaisesRegex(ImproperlyConfigured, "Pupil.name .* in Cloakroom"):
                type("Pupil", (PersonModel,), {**body, "cloakroom_fields": ["name"]})


class Validation(TestCase):
    def test_a_form_reports_the_rules_of_the_schema(self):
        ada = customer("admin", email="ada@bücher.example")
        form = Form({"username": "\uff41dmin", "email": "Ada@xn--bcher-kva.example", "phone": "call me"})
        self.assertEqual(
            {name: errors[0].code for name, errors in form.errors.as_data().items()},
            {"username": "unique", "email": "unique", "phone": "invalid"},
        )
        form = Form({"username": "Admin", "phone": "030 12345678", "born": "1815-12-10"}, instance=fresh(ada))
        saved = fresh(form.save())
        self.assertEqual((saved.username, saved.email, saved.born), ("Admin", "", date(1815, 12, 10)))
        self.assertTrue(Form({"username": "other"}).is_valid())

    def test_a_save_refuses_what_a_form_would(self):
        customer("ada")
        for error, fields in (
            (IntegrityError, {"email": "ADA@example.org"}),
            (DataError, {"last_name": "y" * 151}),
            (CloakroomError, {"phone": "call me"}),
            (ValidationError, {"born": "soon"}),
        ):
            with self.assertRaises(error) as raised, transaction.atomic():
                customer("other", **fields)
            if error is not ValidationError:
                self.assertNotIn(*fields.values(), str(raised.exception))
        with self.assertRaisesRegex(Exception, "no expression"), transaction.atomic():
            customer("other", F("points"))
        with self.assertRaisesRegex(IntegrityError, "null"), transaction.atomic():
            customer("other", None)
        self.assertEqual(Customer.objects.count(), 1)
