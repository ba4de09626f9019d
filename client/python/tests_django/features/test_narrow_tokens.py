"""Ordinary Django code works under a narrow grant or purpose, and loses nothing."""

import copy
import logging
import os
import pickle
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from unittest import SkipTest, mock

from django import forms
from django.contrib import admin
from django.contrib.auth.password_validation import UserAttributeSimilarityValidator, validate_password
from django.contrib.auth.tokens import default_token_generator
from django.test import TransactionTestCase, override_settings

from cloakroom import CloakroomError
from cloakroom.django._connection import WITHHELD, read

from .grants import LONG_NAMES, Grants
from .helpers import customer, fresh, requests
from .models import Customer, Order, Visit

VALUES = {"last_name": "Voss", "email": "ada@example.org"}


def under_each_token(test: Callable[..., None]) -> Callable[..., None]:
    """Give the test the values that it should see. It must change the first name to Ida, and nothing else."""

    def run(self: "NarrowTokens") -> None:
        for grant, withheld in ("whole", {}), ("narrow", {"last_name": ""}), ("support", {"email": ""}):
            with self.subTest(grant):
                self.ada.save()
                with self.grant(grant):
                    test(self, VALUES | withheld)
                self.assertEqual(fresh(self.ada).first_name, "Ida")
                self.assert_nothing_lost()

    return run


def disabled(form: forms.BaseForm) -> set[str]:
    return {name for name in Customer.cloakroom_fields if name in form.fields and " disabled" in str(form[name])}


def empty(values: dict[str, str]) -> set[str]:
    return {name for name, value in values.items() if not value}


def released_source(commit: str) -> bytes:
    """Return a tar file with a release's shop, from the folder that RELEASES names, or else from git."""
    archive = Path(os.environ.get("RELEASES", ""), f"{commit}.tar")
    if archive.exists():
        return archive.read_bytes()
    export = ["git", "-C", os.environ["REPOSITORY"], "archive", commit, "examples/django"]
    done = subprocess.run(export, capture_output=True)
    if done.returncode:
        raise SkipTest(f"the source of {commit} is not here")
    return done.stdout


class NarrowTokens(Grants, TransactionTestCase):
    def setUp(self) -> None:
        super().setUp()
        self.enterContext(mock.patch.object(logging.getLogger("cloakroom"), "handlers", [logging.NullHandler()]))

    def assert_nothing_lost(self) -> None:
        self.assertEqual(forms.model_to_dict(fresh(self.ada), VALUES), VALUES)

    @under_each_token
    def test_a_worker_validates_and_saves(self, seen: dict[str, str]) -> None:
        rows = Customer.objects
        for query in rows.all(), rows.order_by("username"), rows.defer(*VALUES), rows.only("points"):
            row = query[0]
            row.first_name = "Ida"
            row.full_clean()
            validate_password("a long password", row, [UserAttributeSimilarityValidator()])
            UserAttributeSimilarityValidator().validate("a long password", row)
            default_token_generator.make_token(row)
            row.save()
            row.save(update_fields=VALUES)
            row.refresh_from_db()
            self.assertEqual(forms.modelform_factory(Customer, fields=list(VALUES))(instance=row).initial, seen)

    @under_each_token
    def test_a_model_form_disables_the_field(self, seen: dict[str, str]) -> None:
        class Profile(forms.ModelForm):
            email = forms.EmailField()

            class Meta:
                model = Customer
                fields = "first_name", "last_name", "email", "phone"

        typed = {name: value or "typed@example.org" for name, value in seen.items()}
        form = Profile({**typed, "first_name": "Ida"}, instance=fresh(self.ada), initial=typed)
        self.assertEqual(disabled(form), empty(seen))
        self.assertEqual(form.changed_data, ["first_name"])
        form.save()
        self.assertEqual(disabled(Profile()), set())

    @under_each_token
    def test_the_admin_disables_the_field(self, seen: dict[str, str]) -> None:
        self.client.force_login(fresh(self.ada))
        self.assertContains(self.client.get("/admin/features/customer/"), "Ada")
        page = f"/admin/features/customer/{self.ada.pk}/change/"
        self.assertEqual(disabled(self.client.get(page).context["adminform"].form), empty(seen))
        typed = {name: value for name, value in seen.items() if value}
        typed |= {"username": "ada", "first_name": "Ida", "date_joined_0": "2020-01-01", "date_joined_1": "10:00"}
        typed |= dict.fromkeys(["is_active", "is_staff", "is_superuser"], "on")
        self.assertRedirects(self.client.post(page, typed), "/admin/features/customer/")

    def test_the_admins_other_pages_skip_the_field(self) -> None:
        visit = Visit.objects.create(customer=self.ada, reason="Repair")
        Order.objects.create(customer=self.ada)
        self.client.force_login(self.ada)
        customers = admin.site.get_model_admin(Customer)
        self.enterContext(mock.patch.object(customers, "readonly_fields", ["last_name"]))
        self.enterContext(mock.patch.object(customers, "list_display", ["last_name", lambda row: row.last_name]))
        self.enterContext(mock.patch.object(Customer, "get_short_name", lambda row: row.last_name))
        pages = ["customer/", "order/", "visit/", "visit/add/", f"customer/{self.ada.pk}/password/"]
        for row in f"customer/{self.ada.pk}", f"visit/{visit.pk}":
            pages += [f"{row}/change/", f"{row}/history/", f"{row}/delete/"]
        with self.grant("billing"):
            for page in pages:
                self.assertNotContains(self.client.get(f"/admin/features/{page}"), "Voss", msg_prefix=page)
            self.assertEqual(self.client.post(f"/admin/features/{pages[-1]}", {"post": "yes"}).status_code, 302)

    def test_an_action_of_the_admin_raises(self) -> None:
        def export(_admin: object, _request: object, rows: list[Customer]) -> None:
            rows[0].get_full_name()

        self.client.force_login(self.ada)
        self.enterContext(mock.patch.object(admin.site.get_model_admin(Customer), "actions", [export]))
        with self.grant("billing"), self.refused(), self.assertLogs("django.request"):
            self.client.post("/admin/features/customer/", {"action": "export", "_selected_action": self.ada.pk})

    def test_logins_work(self) -> None:
        self.ada.set_password("secret")
        self.ada.save()
        allauth = {"AUTHENTICATION_BACKENDS": ["allauth.account.auth_backends.AuthenticationBackend"]}
        allauth |= {"ROOT_URLCONF": "features.api", "ACCOUNT_LOGIN_METHODS": {"username"}}
        form = {"username": "ada", "login": "ada", "password": "secret"}
        for grant in "narrow", "support":
            for page, changes in ("/admin/login/", {}), ("/accounts/login/", allauth):
                with self.subTest(grant=grant, page=page), self.grant(grant), override_settings(**changes):
                    self.client.logout()
                    self.client.post(page, form)
                    self.assertIn("_auth_user_id", self.client.session)
        self.assert_nothing_lost()

    def test_a_required_field_passes_validation(self) -> None:
        field = next(field for field in Customer._meta.fields if field.name == "email")
        with self.grant("support"), mock.patch.object(field, "blank", False):
            row = fresh(self.ada)
            row.full_clean()
            row.email = "junk"
            self.assertRaisesRegex(forms.ValidationError, "email", row.clean_fields)

    def test_a_disabled_check_box_writes_nothing(self) -> None:
        class Box(forms.ModelForm):
            last_name = forms.BooleanField()

        with self.grant("narrow"):
            forms.modelform_factory(Customer, Box, ["last_name"])({}, instance=fresh(self.ada)).save()
        self.assert_nothing_lost()

    def test_a_list_takes_one_request(self) -> None:
        customer("bob", "Berg")
        with self.grant("narrow"), requests() as calls:
            for row in Customer.objects.all():
                self.assertRaises(CloakroomError, getattr, row, "last_name")
        self.assertEqual(len(calls), 1)

    def test_a_wider_grant_writes_only_what_is_assigned(self) -> None:
        with self.grant("narrow"):
            row = fresh(self.ada)
            row.full_clean()
        unpickled = pickle.loads(pickle.dumps(row))
        for one in row, copy.deepcopy(row), unpickled:
            one.save()
        self.assert_nothing_lost()
        self.assertEqual(disabled(forms.modelform_factory(Customer, fields=["last_name"])(instance=unpickled)), set())
        for value in "Berg", "":
            row.last_name = value
            row.save()
            self.assertEqual(fresh(row).last_name, value)

    def test_a_cut_list_tells_withheld_fields_from_empty_ones(self) -> None:
        people = [self.ada.pseudonym, customer("bob").pseudonym]
        with self.grant("narrow"), requests() as calls:
            found = read(people, [*LONG_NAMES, "first_name", "phone", "last_name"], partly=True)
        marks = dict.fromkeys([*LONG_NAMES, "last_name"], WITHHELD)
        self.assertEqual([found[person] for person in people], [{**marks, "first_name": "Ada"}, marks])
        self.assertEqual(len(calls), 3)

    def test_the_released_shops_run_unchanged(self) -> None:
        """The page of 0.7.0 reads the address, which the grant "names" withholds."""
        for release, commit, grants in (
            ("0.7.0", "d6e24556", "whole narrow"),
            ("0.8.0", "7b6084f1", "whole narrow names"),
        ):
            with self.subTest(release), tempfile.TemporaryDirectory() as shop:
                unpack = ["tar", "-xC", shop, "--strip-components=2", "examples/django"]
                subprocess.run(unpack, input=released_source(commit), check=True)
                environment = os.environ | {
                    "DJANGO_SETTINGS_MODULE": "shop.settings",
                    "SHOP_DATA": shop,
                    "CLOAKROOM_ADDR": self.address,
                    "CLOAKROOM_TOKEN": (self.folder / "whole").read_text().strip(),
                    "GRANTS": grants,
                    "TOKENS": str(self.folder),
                }
                visit = [sys.executable, "manage.py", "shell", "-c", Path("released_shop_use.py").read_text()]
                done = subprocess.run(visit, cwd=shop, env=environment, capture_output=True, text=True, timeout=120)
                self.assertEqual(done.returncode, 0, done.stderr)
