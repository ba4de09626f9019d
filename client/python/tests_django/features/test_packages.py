import copy
import io
import os
from importlib import import_module
from unittest import mock

import yaml
from django.apps import apps
from django.contrib import admin
from django.core import checks, mail
from django.core.management import call_command
from django.core.management.base import SystemCheckError
from django.db import models
from django.test import TestCase, override_settings
from django.test.utils import isolate_apps

from cloakroom import Cloakroom
from cloakroom.django import client
from cloakroom.django._connection import TEST_NODE
from cloakroom.django.apps import _adapt_allauth
from cloakroom.django.checks import _check_model

from .helpers import customer, requests
from .models import Customer, Guest


@override_settings(ROOT_URLCONF="features.api")
class Packages(TestCase):
    def test_rest_framework_writes_and_validates(self):
        made = self.client.post("/customers/", {"username": "ada", "email": "ada@example.org"}, "application/json")
        self.client.patch(f"/customers/{made.json()['id']}/", {"last_name": "King"}, "application/json")
        self.assertEqual([(row.email, row.last_name) for row in Customer.objects.all()], [("ada@example.org", "King")])
        bad = {"username": "ADA", "email": "junk", "phone": "call me", "last_name": "a\tb", "first_name": "x" * 151}
        refused = self.client.post("/customers/", bad, "application/json")
        self.assertEqual((refused.status_code, refused.json().keys()), (400, bad.keys()))

    def test_rest_framework_lists_and_filters(self):
        customer("qa", "Zander", email="qa@test.com", born="2000-01-01")
        customer("jo", "Anders", email="jo@test-company.example")
        with requests() as calls:
            self.assertContains(self.client.get("/customers/"), "Zander")
        self.assertEqual(len(calls), 1)
        for query, want in (
            ("email__icontains=@test.com", "qa"),
            ("email__in=qa@test.com,x@example.org", "qa"),
            ("born__isnull=true", "jo"),
            ("born=2000-01-01", "qa"),
            ("search=ander", "jo"),
            ("ordering=last_name", "jo qa"),
        ):
            self.assertEqual([row["username"] for row in self.client.get(f"/customers/?{query}").json()], want.split())
        self.assertEqual(self.client.get("/customers/?search=a").status_code, 400)

    @override_settings(AUTHENTICATION_BACKENDS=["allauth.account.auth_backends.AuthenticationBackend"])
    def test_allauth_migrates_and_signs_people_up(self):
        self.assertIn("account_emailaddress", str(checks.run_checks()))
        migration = import_module("allauth.account.migrations.0006_emailaddress_lower").Migration("0006", "account")
        _adapt_allauth([(migration, False)])
        migration.operations[0].code(apps, None)
        form = {"username": "ada", "email": "ada@example.org", "password1": "x7!kq9", "password2": "x7!kq9"}
        self.client.post("/accounts/signup/", form)
        self.assertEqual([Customer.objects.get().email], mail.outbox[0].to)
        for login in "Ada", "ADA@example.org":
            self.client.logout()
            self.assertEqual(
                self.client.post("/accounts/login/", {"login": login, "password": "x7!kq9"}).status_code, 302
            )

    @isolate_apps("features")
    def test_a_history_table_with_copied_fields_is_an_error(self):
        body = {"last_name": copy.copy(Guest._meta.get_field("last_name")), "__module__": __name__}
        self.assertEqual(
            [found.id for found in _check_model(type("History", (models.Model,), body))], ["cloakroom.E002"]
        )

    def test_a_silenced_error_lets_the_project_start(self):
        call_command("check", stdout=io.StringIO())
        with override_settings(SILENCED_SYSTEM_CHECKS=[]):
            self.assertRaisesRegex(SystemCheckError, '"cloakroom.W004" to SILENCED', call_command, "check")

    def test_packages_that_copy_values_are_errors(self):
        def found():
            messages = [message for message in checks.run_checks() if message.id >= "cloakroom.W006"]
            for message in messages:
                self.assertEqual(message.is_serious(), message.id != "cloakroom.W007")
                self.assertEqual(message.is_serious(), f'"{message.id}" to SILENCED_SYSTEM_CHECKS' in message.hint)
            return {message.id[-4:]: message.msg for message in messages}

        self.assertEqual(found(), {})
        with mock.patch("django.VERSION", (7, 0, 0, "final", 0)):
            self.assertIn("not tested with Django 7.0", found()["W007"])
        with mock.patch.object(apps, "is_installed", "watson".__eq__):
            self.assertIn("watson", found()["W008"])
        with mock.patch.object(Customer._meta.get_field("password"), "_populate_from", ["last_name"], create=True):
            self.assertIn("password copies", found()["W010"])
        with mock.patch.object(vars(Guest)["last_name"], "tracker_attname", "tracker", create=True):
            self.assertIn("FieldTracker", found()["W006"])
        with self.modify_settings(INSTALLED_APPS={"append": "auditlog"}):
            self.addCleanup(admin.site.unregister, apps.get_model("auditlog.LogEntry"))
            registry = import_module("auditlog.registry").auditlog
            for options, warns in (
                ({}, True),
                ({"include_fields": ["host"]}, False),
                ({"exclude_fields": ["last_name"]}, False),
            ):
                registry.register(Guest, **options)
                self.assertEqual("W009" in found(), warns, options)
                registry.unregister(Guest)

    def test_yaml_writes_an_id_as_text(self):
        id = client().deposit({"last_name": "King"}).id
        for dumper in yaml.SafeDumper, yaml.CSafeDumper, yaml.Dumper:
            self.assertEqual(yaml.dump({id: [id, id]}, Dumper=dumper), f"{id}:\n- {id}\n- {id}\n")
        with Cloakroom(*os.environ[TEST_NODE].split(), plain_ids=True) as plain:
            self.assertEqual({type(plain.get(id).id), type(plain.search("last_name", equals="King").ids[0])}, {str})
