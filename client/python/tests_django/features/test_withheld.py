"""Narrows the grant of a real node, and checks that no value is lost."""

import pickle
from contextlib import contextmanager, nullcontext
from dataclasses import replace
from unittest import mock

from django.core.management import CommandError
from django.db import connection, migrations, transaction
from django.forms import ModelForm, model_to_dict, modelform_factory
from django.template import Context, Template
from django.test import TransactionTestCase

from cloakroom import CloakroomError
from cloakroom._cluster import Cluster
from cloakroom.django._connection import client
from cloakroom.django._historical import _fill_defaults
from cloakroom.django._pending import PendingWrite
from cloakroom.django.fields import PersonalField

from .api import CustomerSerializer
from .grants import Grants
from .helpers import crash_after_commit, customer, flag, fresh, sync
from .models import Customer, PersonTwin, Staff
from .test_moves import NAMES, Pupils


def header(*names):
    """Replace the lists of withheld fields."""

    def send(self, call):
        answer = original(self, call)
        return replace(answer, withheld=answer.withheld and names)

    original = Cluster.send
    return mock.patch.object(Cluster, "send", send)


class Reads(Grants, TransactionTestCase):
    def test_only_the_withheld_field_fails(self):
        customer("bob", "Berg")
        rows = Customer.objects
        for node in nullcontext(), header("last_name", "*"):
            with self.grant("narrow"), node:
                for query in rows.order_by("pk"), rows.order_by("username", "pk"), rows.order_by("username"):
                    with mock.patch("cloakroom.django._order._MAX_ARRANGED", 1 if len(query.query.order_by) < 2 else 9):
                        row = query[0]
                    self.assertEqual((row.first_name, row.phone), ("Ada", ""))
                    row.save()
                    with self.refused():
                        row.get_full_name()
                row.pk = None
                with self.refused():
                    row.save()
                with self.refused():
                    rows.filter(last_name="").count()
        self.assertEqual(fresh(self.ada).last_name, "Voss")

    def test_nothing_swallows_the_error(self):
        with self.grant("billing"):
            row = fresh(self.ada)
            row.full_clean()
            modelform_factory(Customer, fields=["last_name"])(instance=row)
            for read in hasattr, lambda row, name: getattr(row, name, ""), model_to_dict:
                with self.assertRaisesRegex(CloakroomError, "Customer.last_name.*Leave the field out"):
                    read(row, "last_name")
            for text in (
                "{{ row.last_name|default:'none' }}",
                "{% firstof row.get_full_name 'none' %}",
                "{% if row.last_name %}{% endif %}",
                "{% if not row.last_name %}{% endif %}",
                "{% if not row %}{% elif row and row.last_name == 'Voss' or row %}{% endif %}",
            ):
                with self.subTest(text), self.refused():
                    Template(text).render(Context({"row": row}))
            self.assertEqual(Template("{% if 1 in row %}{% else %}no{% endif %}").render(Context({"row": row})), "no")

    def test_the_applications_own_validation_raises(self):
        with self.grant("billing"), mock.patch.object(Customer, "clean", lambda row: row.last_name), self.refused():
            fresh(self.ada).full_clean()

    def test_a_display_name_is_the_label(self):
        with self.grant("billing"):
            self.assertEqual(Staff.objects.get().get_display_name(), str(Staff.objects.get()))

    async def test_an_event_loop_gets_the_error(self):
        with self.grant("billing"), self.refused():
            (await Customer.objects.aget()).get_full_name()

    def test_no_form_shows_a_mask(self):
        self.client.force_login(self.ada)
        with self.grant("masked"), self.refused():
            modelform_factory(Customer, fields=["last_name"])(instance=fresh(self.ada))
        with self.grant("masked"), self.refused(), self.assertLogs("django.request"):
            self.client.get(f"/admin/features/customer/{self.ada.pk}/change/")


class Saves(Grants, TransactionTestCase):
    """The purpose "billing" withholds the last name, and its token may write it."""

    def setUp(self):
        super().setUp()
        self.enterContext(self.grant("billing"))

    def stored(self, row):
        with self.grant("whole"):
            row = fresh(row)
            return row.last_name, row.first_name, row.points

    @contextmanager
    def writes_nothing(self):
        with self.refused() as caught:
            yield
        self.assertEqual(caught.exception.code, "denied")
        self.assertNotRegex(repr(caught.exception), "Voss|Berg")
        self.assertFalse(PendingWrite.objects.exists())
        self.assertEqual(self.stored(self.ada), ("Voss", "Ada", 0))

    def test_every_assignment_is_refused(self):
        rows = Customer.objects
        for value in "Berg", "":
            for query in rows.all(), rows.order_by("username"), rows.only("points"), Staff.objects.all():
                row = query[0]
                row.last_name = value
                row.first_name = "Ida"
                row.points = 1
                row.full_clean()
                for names in None, ["last_name"]:
                    with self.writes_nothing():
                        row.save(update_fields=names)
            with self.writes_nothing():
                row.save_base(raw=True)
            with self.writes_nothing():
                rows.update_or_create(pk=self.ada.pk, defaults={"last_name": value})
            with self.writes_nothing():
                Customer(pk=self.ada.pk, username="ada", last_name=value).save()
        row.save(update_fields=["first_name"])
        self.assertEqual(self.stored(row), ("Voss", "Ida", 0))

    def test_a_token_without_the_action_read_is_refused(self):
        with mock.patch("cloakroom.django._save.get", return_value=None), self.writes_nothing():
            Customer.objects.update_or_create(pk=self.ada.pk, defaults={"last_name": "Berg"})

    def test_a_form_cannot_fill_in_the_field(self):
        class Filling(ModelForm):
            def clean_last_name(self):
                return self.cleaned_data["last_name"] or "Berg"

        with self.writes_nothing():
            modelform_factory(Customer, Filling, ["last_name"])({}, instance=fresh(self.ada)).save()

    def test_a_serializer_neither_shows_nor_changes_the_field(self):
        with self.writes_nothing():
            CustomerSerializer().to_representation(fresh(self.ada))
        for value in "Berg", "":
            serializer = CustomerSerializer(fresh(self.ada), {"last_name": value}, partial=True)
            serializer.is_valid(raise_exception=True)
            with self.writes_nothing():
                serializer.save()

    def test_a_copy_needs_a_value_of_its_own(self):
        for save in Customer.save, transaction.atomic(lambda row: Customer.objects.bulk_create([row])):
            row = Customer.objects.get(pk=self.ada.pk)
            row.pk = None
            row.username = f"twin-{Customer.objects.count()}"
            row.email = ""
            with self.writes_nothing():
                save(row)
            row.last_name = "Berg"
            save(row)
            self.assertEqual((self.stored(row)[0], self.stored(self.ada)[0]), ("Berg", "Voss"))

    def test_a_deleted_row_comes_back_with_its_value(self):
        row = fresh(self.ada)
        with transaction.atomic():
            row.delete()
            row.save()
        self.assertEqual(self.stored(row)[0], "Voss")

    def test_a_new_person_takes_the_value_only_once(self):
        bob = customer("bob", "Berg")
        self.assertEqual(self.stored(bob)[0], "Berg")
        with self.grant("whole"):
            Customer.objects.update_or_create(pk=bob.pk, defaults={"last_name": "Lind"})
        bob.first_name = "Bob"
        bob.save()
        self.assertEqual(self.stored(bob), ("Lind", "Bob", 0))

    def test_a_field_that_computes_its_value_is_left_out(self):
        with self.grant("whole"):
            twin = PersonTwin.objects.create(email="twin@example.org", first_name="Ida")
        with mock.patch.object(PersonTwin._meta.get_field("first_name").local, "cloakroom_field", "last_name"):
            with self.grant("whole"):
                client().update(twin.pseudonym, {"last_name": "Berg"})
            fresh(twin).save()
        with self.grant("whole"):
            self.assertEqual(fresh(twin).last_name, "Berg")

    def test_an_objection_to_the_purpose_loses_no_value(self):
        self.operate("principals create privacy --action rights --all-fields --out privacy")
        with self.grant("privacy"):
            flag(self.ada, objections={"billing": True})
        row = fresh(self.ada)
        row.first_name += "Ida"
        self.assertRaisesRegex(CloakroomError, "restricted", row.save)
        self.assertEqual(self.stored(row)[1], "Ada")

    def test_a_pickle_of_0_12_0_is_loaded(self):
        state = {**fresh(self.ada).__getstate__(), "_read_as_empty": frozenset(["last_name"])}
        with mock.patch.object(Customer, "__getstate__", lambda _: state):
            pickled = pickle.dumps(self.ada)
        row = pickle.loads(pickled)
        row.save()
        with self.writes_nothing():
            row.last_name += "Berg"


class Withheld(Grants, Pupils, TransactionTestCase):
    def test_a_save_neither_writes_nor_keeps_a_mask(self):
        with self.grant("masked"), self.assertLogs("cloakroom"):
            row = fresh(self.ada)
            row.first_name = "Ida"
            row.save()
            with self.refused():
                row.get_full_name()
        self.assertEqual(fresh(self.ada).get_full_name(), "Ida Voss")

    def test_a_masked_grant_refuses_a_mask_but_no_empty_value(self) -> None:
        with self.grant("masked"):
            row = fresh(self.ada)
            row.phone = ""
            row.save(update_fields=["phone"])
            row.last_name = "V***"
            with self.refused():
                row.save()

    def test_sync_keeps_a_pending_value(self):
        with crash_after_commit():
            self.ada.first_name = self.ada.last_name = "Berg"
            self.ada.save()
        with self.grant("narrow"), self.assertLogs("cloakroom"):
            self.assertRegex(sync("--finish-for", "whole"), "grant.*last_name")
        self.assertEqual(sync("--without-rows", "ignore"), "ok")
        self.assertEqual(client().get(self.ada.pseudonym).fields["last_name"], "Berg")

    def test_a_default_replaces_no_withheld_value(self):
        added = migrations.AddField("customer", "last_name", PersonalField("last_name"))
        editor = mock.Mock(connection=connection)
        with (
            self.grant("narrow"),
            mock.patch.multiple(PersonalField, has_default=lambda _: True, get_default=lambda _: "New"),
        ):
            with mock.patch.object(Customer, "save") as save, self.refused():
                _fill_defaults("features", [added], Customer._meta.apps, editor)
            save.assert_not_called()

    def test_moves_stop(self):
        for personal in NAMES, ():
            for name in "narrow", "masked":
                with self.grant(name):
                    self.assertRaisesRegex(CommandError, "Nothing was moved.*(last_name|masked)", self.move, *personal)
            self.move(*personal)
        self.assertEqual(self.values(), self.plain)
