"""The ways in which Django copies rows: other databases, serializers and values()."""

import warnings

from django.core import serializers
from django.core.management import call_command
from django.db import NotSupportedError, connections, transaction
from django.test import TransactionTestCase, override_settings

from .helpers import OwnNode, customer, fresh
from .models import Customer, Guest, Order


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

    def test_what_leaks_or_leaves_out_values_warns(self):
        order = Order.objects.create(customer=(ada := customer("ada")))
        with warnings.catch_warnings(action="error"):
            self.assertEqual(ada.natural_key(), ("ada",))
            list(Customer.objects.values("pseudonym"))
            list(Order.objects.values())
            Customer.objects.filter(order__pk=order.pk).update(points=1)
        with self.assertWarnsRegex(RuntimeWarning, "natural key"):
            serializers.serialize("json", [order], use_natural_foreign_keys=True)
        self.assertWarnsRegex(RuntimeWarning, "leaves out", list, Customer.objects.values())
        self.assertWarnsRegex(RuntimeWarning, "leaves out", list, Customer.objects.values_list())
        self.assertWarnsRegex(RuntimeWarning, "erases nobody", call_command, "flush", interactive=False)
