"""Code that fills in an empty field must not replace a withheld value unnoticed."""

import copy
import logging
import pickle
import warnings
from collections.abc import Iterator
from contextlib import contextmanager
from unittest import mock

from asgiref.sync import async_to_sync
from django import forms
from django.core import checks
from django.core.exceptions import FieldError
from django.db import transaction
from django.db.models.signals import pre_save
from django.test import TransactionTestCase

from cloakroom import CloakroomError
from cloakroom.django._pending import PendingWrite

from .grants import Grants
from .helpers import customer, fresh, requests
from .models import Customer

STORED = "Voss"
DEFAULT = "Unknown"
MESSAGE = "Customer.last_name was read as empty"


def fill_in(row: Customer) -> Customer:
    if not row.last_name:
        row.last_name = DEFAULT
    return row


def upsert(*rows: Customer) -> None:
    with transaction.atomic(), warnings.catch_warnings(action="ignore"):
        Customer.objects.bulk_create(rows, update_conflicts=True, update_fields=["points"], unique_fields=["pk"])


class ReplaceWithheld(Grants, TransactionTestCase):
    """The purpose "billing" withholds the last name, and its token may write it."""

    raise_on_withheld = "write"

    def setUp(self) -> None:
        super().setUp()
        self.enterContext(mock.patch.object(logging.getLogger("cloakroom"), "handlers", [logging.NullHandler()]))
        self.enterContext(self.grant("billing"))

    @contextmanager
    def setting(self, value: object) -> Iterator[None]:
        with mock.patch.object(self, "raise_on_withheld", value), self.grant("billing"):
            yield

    def stored(self, row: Customer) -> tuple[str, str, int]:
        with self.grant("whole"):
            row = fresh(row)
            return row.last_name, row.first_name, row.points

    @contextmanager
    def writes_nothing(self) -> Iterator[None]:
        with requests() as calls, self.assertRaisesRegex(CloakroomError, MESSAGE) as caught:
            yield
        self.assertEqual(caught.exception.code, "denied")
        self.assertNotIn(DEFAULT, repr(caught.exception))
        self.assertLessEqual({call.path.partition("?")[0] for call in calls}, {"/v1/resolve", "/v1/subjects/check"})
        self.assertFalse(PendingWrite.objects.exists())
        self.assertEqual(self.stored(self.ada), (STORED, "Ada", 0))

    def test_the_default_warns_of_each_replaced_value(self) -> None:
        with self.grant("whole"):
            bob = customer("bob", "Berg")
        with self.setting(False):
            for person in self.ada, bob:
                row = fill_in(fresh(person))
                with self.assertLogs("cloakroom", "WARNING") as logs:
                    row.save()
                [line] = logs.output
                self.assertRegex(line, f"{MESSAGE}.*{row.pseudonym}")
                self.assertNotRegex(line, f"{DEFAULT}|{STORED}|Berg")
                self.assertEqual(self.stored(row)[0], DEFAULT)

    def test_the_default_does_not_warn_of_a_failed_save(self) -> None:
        with self.setting(False), self.grant("narrow"):
            row = fill_in(fresh(self.ada))
            with self.assertNoLogs("cloakroom"), self.assertRaises(CloakroomError):
                row.save()

    def test_every_kind_of_save_is_refused_each_time(self) -> None:
        rows = Customer.objects
        for query in rows.all(), rows.order_by("username"), rows.defer("last_name"), rows.only("points"):
            row = fill_in(query[0])
            row.first_name = "Ida"
            row.points = 1
            for names in None, ["last_name"], ["points", "pseudonym"]:
                with self.writes_nothing():
                    row.save(update_fields=names)
        with self.writes_nothing():
            async_to_sync(row.asave)()
        with self.writes_nothing():
            row.save_base(raw=True)
        with self.assertRaises((FieldError, ValueError)):
            rows.bulk_update([row], ["last_name"])

    def test_bulk_create_refuses_before_it_stores_an_earlier_row(self) -> None:
        with self.grant("whole"):
            bob = customer("bob", "Berg")
        bob.first_name = "Bob"
        row = fill_in(fresh(self.ada))
        with self.writes_nothing():
            upsert(bob, row)

    def test_a_deleted_row_does_not_come_back_with_the_value(self) -> None:
        row = fill_in(fresh(self.ada))
        with self.writes_nothing(), transaction.atomic():
            row.delete()
            row.save()

    def test_the_refusal_rolls_the_transaction_back(self) -> None:
        row = fill_in(fresh(self.ada))
        with self.writes_nothing(), transaction.atomic():
            Customer.objects.update(points=1)
            row.save()

    def test_the_other_fields_can_be_saved_after_the_refusal(self) -> None:
        row = fill_in(fresh(self.ada))
        row.first_name = "Ida"
        row.points = 1
        with transaction.atomic():
            with self.assertRaises(CloakroomError), transaction.atomic():
                row.save()
            row.save(update_fields=["first_name"])
        self.assertEqual(self.stored(row), (STORED, "Ida", 0))
        self.assertRaises(CloakroomError, row.save)
        row.last_name = ""
        row.save()
        self.assertEqual(self.stored(row), (STORED, "Ida", 1))

    def test_a_receiver_of_pre_save_is_refused(self) -> None:
        def receive(instance: Customer, **_: object) -> None:
            fill_in(instance)

        pre_save.connect(receive, Customer)
        self.addCleanup(pre_save.disconnect, receive, Customer)
        with self.writes_nothing():
            Customer.objects.update_or_create(pk=self.ada.pk, defaults={"points": 1})

    def test_a_form_saves_unless_it_fills_in_the_field(self) -> None:
        class Plain(forms.ModelForm):
            class Meta:
                model = Customer
                fields = "first_name", "last_name"

        class Filling(Plain):
            def clean_last_name(self) -> str:
                return self.cleaned_data["last_name"] or DEFAULT

        typed = {"first_name": "Ida", "last_name": "Typed"}
        form = Filling(typed, instance=fresh(self.ada))
        self.assertTrue(form.is_valid())
        with self.writes_nothing():
            form.save()
        Plain(typed, instance=fresh(self.ada)).save()
        self.assertEqual(self.stored(self.ada), (STORED, "Ida", 0))

    def test_the_admin_saves_the_other_fields(self) -> None:
        self.client.force_login(fresh(self.ada))
        typed = {"username": "ada", "first_name": "Ida", "last_name": DEFAULT}
        typed |= {"date_joined_0": "2020-01-01", "date_joined_1": "10:00"}
        self.assertEqual(self.client.post(f"/admin/features/customer/{self.ada.pk}/change/", typed).status_code, 302)
        self.assertEqual(self.stored(self.ada), (STORED, "Ida", 0))

    def test_copies_and_pickles_remember_the_read(self) -> None:
        row = fresh(self.ada)
        row.full_clean()
        cached = pickle.loads(pickle.dumps(row))
        cached.last_name = row.last_name = DEFAULT
        for one in copy.copy(row), copy.deepcopy(row), cached:
            with self.writes_nothing():
                one.save()

    def test_a_refresh_keeps_the_refusal_until_the_real_value_is_read(self) -> None:
        for names in None, ["last_name"], ["first_name"]:
            row = fill_in(fresh(self.ada))
            row.refresh_from_db(fields=names)
            row.last_name = DEFAULT
            with self.writes_nothing():
                row.save()
        with self.grant("whole"):
            row.refresh_from_db()
            row.last_name = f"{row.last_name}-Berg"
            row.save()
        self.assertEqual(self.stored(row)[0], f"{STORED}-Berg")

    def test_an_assignment_without_a_read_is_saved(self) -> None:
        for setting in False, "write":
            with self.setting(setting), self.assertNoLogs("cloakroom"):
                row = fresh(self.ada)
                self.assertEqual(row.first_name, "Ada")
                row.last_name = "Berg"
                row.full_clean()
                row.save()
                self.assertEqual(self.stored(row)[0], "Berg")
                Customer.objects.update_or_create(pk=row.pk, defaults={"last_name": "Lind"})
                self.assertEqual(self.stored(row)[0], "Lind")

    def test_a_new_person_takes_the_value(self) -> None:
        for save in Customer.save, transaction.atomic(lambda row: Customer.objects.bulk_create([row])):
            row = fill_in(fresh(self.ada))
            row.pk = None
            row.username = f"twin-{Customer.objects.count()}"
            row.email = ""
            with self.assertNoLogs("cloakroom"):
                save(row)
            self.assertEqual((self.stored(row)[0], self.stored(self.ada)[0]), (DEFAULT, STORED))

    def test_an_empty_value_is_ignored_and_a_mask_is_refused(self) -> None:
        row = fresh(self.ada)
        row.last_name = ""
        row.save()
        with self.grant("masked"), self.refused():
            row = fresh(self.ada)
            row.last_name = "V***"
            row.save()
        self.assertEqual(self.stored(row)[0], STORED)

    def test_other_values_of_the_setting_keep_their_meaning(self) -> None:
        for value in None, 0, "":
            with self.setting(value):
                self.assertEqual(fresh(self.ada).last_name, "")
        for value in True, 1, "true", "Write":
            with self.setting(value), self.assertRaises(CloakroomError):
                fill_in(fresh(self.ada))

    def test_a_check_warns_of_a_likely_typo(self) -> None:
        typos = ["Write", "writes", "write ", "save", "False", "0", ["write"]]
        for value in *typos, "write", True, False, None, 1, "", "True", "1":
            with self.subTest(value), self.setting(value):
                found = {message.id for message in checks.run_checks(tags=[checks.Tags.models])}
                self.assertEqual("cloakroom.W011" in found, value in typos)
