"""Narrows the grant of a real node, and checks that no value is lost."""

from contextlib import nullcontext
from dataclasses import replace
from unittest import mock

from django.core.management import CommandError
from django.db import connection, migrations
from django.forms import modelform_factory
from django.test import TransactionTestCase

from cloakroom._cluster import Cluster
from cloakroom.django._connection import client
from cloakroom.django._historical import _fill_defaults
from cloakroom.django.fields import PersonalField

from .grants import Grants
from .helpers import crash_after_commit, customer, fresh, sync
from .models import Customer
from .test_moves import NAMES, Pupils


def header(*names):
    """Replace the lists of withheld fields."""

    def send(self, call):
        answer = original(self, call)
        return replace(answer, withheld=answer.withheld and names)

    original = Cluster.send
    return mock.patch.object(Cluster, "send", send)


class RaiseOnWithheld(Grants, TransactionTestCase):
    raise_on_withheld = True

    def test_only_the_withheld_field_fails(self):
        customer("bob", "Berg")
        rows = Customer.objects
        for node in nullcontext(), header("*"):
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

    def test_no_form_shows_a_blank_or_a_mask(self):
        self.client.force_login(self.ada)
        for name in "narrow", "masked":
            with self.grant(name), self.refused():
                modelform_factory(Customer, fields=["last_name"])(instance=fresh(self.ada))
            with self.grant(name), self.refused(), self.assertLogs("django.request"):
                self.client.get(f"/admin/features/customer/{self.ada.pk}/change/")
        with self.grant("narrow"):
            modelform_factory(Customer, fields=["first_name"])({"first_name": "Ida"}, instance=fresh(self.ada)).save()
        self.assertEqual(fresh(self.ada).get_full_name(), "Ida Voss")

    def test_an_assignment_is_not_dropped(self):
        for name, value in ("narrow", ""), ("masked", "V***"):
            row = fresh(self.ada)
            row.last_name = value
            with self.grant(name), self.refused():
                row.save()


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
            self.assertRegex(sync(), "grant.*last_name")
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
