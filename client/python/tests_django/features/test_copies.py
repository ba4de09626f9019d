"""The ways in which Django copies rows: other databases, serializers and values()."""

import io
import warnings
from unittest import mock

from django.core import serializers
from django.core.exceptions import FieldError
from django.core.management import CommandError, call_command
from django.db import NotSupportedError, connections, transaction
from django.db.models import Count, Exists
from django.test import TransactionTestCase, override_settings

from cloakroom.django._natural_keys import guard, guard_model

from .helpers import OwnNode, customer, fresh
from .models import Customer, Guest, Member, Order, Staff


class Copies(OwnNode, TransactionTestCase):
    def test_a_row_is_not_shared_with_another_database(self):
        ada, archive = fresh(customer("ada", "Lovelace")), Customer.objects.using("archive")
        for copy in lambda: ada.save(using="archive"), lambda: archive.bulk_create([ada]):
            with self.assertRaisesRegex(NotSupportedError, "Create a new instance"), transaction.atomic("archive"):
                copy()
        ada.delete()
        ada.save(using="archive")
        self.assertEqual((archive.get(email="ada@example.org").last_name, Customer.objects.count()), ("Lovelace", 0))

    def test_a_deletion_spares_the_person_of_a_row_in_another_database(self):
        ada, archive = customer("ada"), Customer.objects.using("archive")
        names = [connections[db].settings_dict["NAME"] for db in connections]
        with override_settings(CLOAKROOM={**self.options, "database": names}):
            next(serializers.deserialize("json", serializers.serialize("json", [ada]))).save(using="archive")
            ada.delete()
            self.assertEqual(archive.get().username, "ada")
            archive.delete()
        self.assertIsNone(self.node.client.get(ada.pseudonym, purpose="shop"))

    def test_a_copy_in_another_database_is_a_new_person(self):
        first, archive = Guest.objects.create(last_name="Noether"), Guest.objects.using("archive")
        with transaction.atomic("archive"):
            archive.bulk_create([Guest(pk=first.pk, last_name=first.last_name)])
        first.delete()
        self.assertEqual(archive.get().last_name, "Noether")

    def test_every_format_keeps_the_person_and_has_no_value(self):
        customer("ada", "Lovelace")
        for format in "json", "jsonl", "xml", "yaml", "python":
            for options in {}, {"fields": ["last_name", "pseudonym"]}, {"use_natural_primary_keys": True}:
                with warnings.catch_warnings(action="error"):
                    dump = serializers.serialize(format, Customer.objects.all(), **options)
                self.assertNotIn("Lovelace", str(dump))
                Customer.objects.all()._raw_delete("default")
                for one in serializers.deserialize(format, dump):
                    one.save()
                self.assertEqual(Customer.objects.get().last_name, "Lovelace")

    def test_a_serializer_that_would_drop_a_value_is_refused(self):
        rows = [customer("ada", "Lovelace")]
        with self.assertRaisesRegex(serializers.base.SerializationError, "pseudonym"):
            serializers.serialize("json", rows, fields=["last_name", "points"])
        next(serializers.deserialize("json", serializers.serialize("json", rows, fields=["points"]))).save()
        self.assertEqual(Customer.objects.get().last_name, "Lovelace")

    def test_values_without_columns_raises(self):
        order = Order.objects.create(customer=customer("ada"))
        rows = Customer.objects.all()
        for refused in (
            rows.values(),
            rows.values_list(named=True),
            rows.values().annotate(orders=Count("order")),
            rows.union(rows).values(),
            rows.values().union(rows.values()),
            Staff.objects.values_list(),
            Member.objects.values(),
        ):
            self.assertRaisesRegex(FieldError, "Name the columns", list, refused)
        for allowed in (
            rows.values("pseudonym"),
            rows.union(rows),
            rows.union(rows).values("pk"),
            rows.filter(Exists(rows.values())),
            Order.objects.filter(customer__in=rows),
            Order.objects.values(),
        ):
            self.assertEqual((allowed.count(), allowed.exists(), len(allowed)), (1, True, 1))
        self.assertEqual((rows.values().count(), rows.values().distinct()[:5].count()), (1, 1))
        self.assertTrue(rows.values().exists())
        self.assertEqual(rows.filter(order__pk=order.pk).update(points=1), 1)

    def test_a_dump_refuses_a_natural_key_with_a_value(self):
        ada = customer("ada")
        order = Order.objects.create(customer=ada)
        self.assertEqual(ada.natural_key(), ("ada",))
        for format in "json", "xml":
            with self.assertRaisesRegex(serializers.base.SerializationError, "natural key"):
                serializers.serialize(format, [order], use_natural_foreign_keys=True)
        with self.assertRaisesRegex(CommandError, "--natural-foreign"):
            call_command("dumpdata", "features.Order", natural_foreign=True, stdout=io.StringIO())

    def test_a_natural_key_counts_by_what_it_reads(self):
        guest = Guest.objects.create(host=customer("ada"), last_name="King")
        order = Order.objects.create(customer=guest.host)
        order.guests.add(guest)

        def dump(natural_key):
            with mock.patch.object(Guest, "natural_key", guard(natural_key), create=True):
                options = {"fields": ["guests"], "use_natural_foreign_keys": True}
                return serializers.serialize("python", [order], **options)[0]["fields"]["guests"]

        self.assertEqual(dump(lambda row: (row.host.points, "King")), [(0, "King")])
        for natural_key in [lambda row: (row.last_name.lower(),), lambda row: (row.host.email,)]:
            self.assertRaises(serializers.base.SerializationError, dump, natural_key)

    def test_another_use_of_the_name_natural_key_still_works(self):
        order = Order.objects.create()
        for member, use in (
            (property(lambda row: "key"), lambda: order.natural_key),
            (staticmethod(lambda: "key"), lambda: order.natural_key()),
            (lambda row, text: text, lambda: order.natural_key(text="key")),
        ):
            with mock.patch.object(Order, "natural_key", member, create=True):
                guard_model(Order)
                self.assertEqual(use(), "key")

    def test_flush_warns(self):
        customer("ada")
        self.assertWarnsRegex(RuntimeWarning, "erases nobody", call_command, "flush", interactive=False)
