"""The required settings: the purpose, and the real database."""

import os
from unittest import mock

from django.core import checks
from django.core.exceptions import ImproperlyConfigured
from django.db import connections, transaction
from django.test import TransactionTestCase, override_settings

from cloakroom._call import Call, encode
from cloakroom.django import client
from cloakroom.django._connection import ask_for_database

from .helpers import OwnNode, customer, flag, fresh, sync
from .models import Customer


def errors():
    return {message.id: message.msg for message in checks.run_checks() if message.is_serious()}


class Settings(OwnNode, TransactionTestCase):
    def changed(self, **options):
        return override_settings(CLOAKROOM={**self.options, **options})

    def test_every_call_needs_a_purpose(self):
        ada = customer("ada")
        with self.changed(purpose=None):
            self.assertIn('Add CLOAKROOM["purpose"]', errors()["cloakroom.E012"])
            for call in lambda: fresh(ada).email, lambda: Customer.objects.get(username="ada"), lambda: customer("bo"):
                self.assertRaisesRegex(ImproperlyConfigured, "purpose", call)

    def test_an_objection_to_another_purpose_hides_nobody(self):
        ada = customer("ada")
        self.add_purpose("newsletter")
        flag(ada, objections={"newsletter": True})
        self.assertEqual(Customer.objects.get(email="ada@example.org").username, "ada")

    def add_purpose(self, purpose):
        schema = self.node.client._send(Call("GET", "/v1/schema", {}, expect="fields")).body
        for field in schema["fields"]:
            field["purposes"].append(purpose)
        self.node.client._send(Call("PUT", "/v1/schema", {}, encode(**schema), expect="fields"))

    def test_an_unknown_option_is_named(self):
        with self.changed(databse="shop"):
            self.assertIn('does not take "databse"', errors()["cloakroom.E012"])

    def test_nothing_is_written_without_the_real_database(self):
        ada = customer("ada", "Lovelace")

        def rename():
            row = fresh(ada)
            row.last_name = "Test"
            row.save()

        def respell():
            row = fresh(ada)
            row.email = "ADA@example.org"
            row.save()

        def create_many():
            with transaction.atomic():
                Customer.objects.bulk_create([Customer(username="bo")])

        for database in None, [], "db.example.org/shop":
            with self.changed(database=database):
                for write in rename, respell, create_many, lambda: customer("bo"), lambda: fresh(ada).delete():
                    self.assertRaisesRegex(ImproperlyConfigured, r'CLOAKROOM\["database"\]', write)
                self.assertRaises(ImproperlyConfigured, sync)
        self.assertEqual((fresh(ada).last_name, fresh(ada).email), ("Lovelace", "ada@example.org"))

    def test_the_client_of_a_copy_only_reads(self):
        ada = customer("ada", "Lovelace").pseudonym
        with self.changed(database="db.example.org/shop"):
            for write in (
                lambda: client().update(ada, {"last_name": "Test"}),
                lambda: client().deposit({"last_name": "Test"}),
                lambda: client().erase(ada),
                lambda: client().as_actor("job").schedule_erasure(ada),
                lambda: client().mint_update(ada, ["last_name"], origin="https://shop.example"),
            ):
                self.assertRaisesRegex(ImproperlyConfigured, "own node", write)
            self.assertEqual(client().name(ada, field="last_name"), "Lovelace")
            self.assertEqual(Customer.objects.exclude(last_name="Noether").count(), 1)

    def test_the_line_in_the_error_is_all_that_is_missing(self):
        with self.changed(database=None):
            line = errors()["cloakroom.E001"].strip().splitlines()[-1].strip()
        added = {"CLOAKROOM": {}}
        exec(line, added)
        with self.changed(**added["CLOAKROOM"]):
            self.assertNotIn("cloakroom.E001", errors())
            self.assertEqual(fresh(customer("ada")).username, "ada")

    def test_the_line_for_a_file_matches_no_copy_of_the_project(self):
        with mock.patch.dict(connections["archive"].settings_dict, NAME="db.sqlite3"):
            self.assertIn(f'"{os.getcwd()}/db.sqlite3"', ask_for_database("archive"))
