"""A site keeps the login and the checks that a project gives it, before or after it registers a PersonAdmin."""

from typing import Any
from unittest import mock

from django.contrib import admin
from django.http import HttpResponse
from django.test import RequestFactory, SimpleTestCase
from django.utils.functional import SimpleLazyObject
from django.views.decorators.csrf import csrf_exempt

from cloakroom.django.admin import PersonAdmin

from .models import PersonContact


class GuardedSite(admin.AdminSite):
    @csrf_exempt
    def login(self, request: Any, extra_context: Any = None) -> Any:
        return HttpResponse("single sign-on")

    def admin_view(self, view: Any, cacheable: bool = False) -> Any:
        return lambda request: HttpResponse("second factor")


class ChangedSite(SimpleTestCase):
    def setUp(self) -> None:
        self.site = admin.AdminSite(name="changed")

    def assert_guarded(self) -> None:
        views = {getattr(pattern, "name", None): pattern.callback for pattern in self.site.urls[0]}
        request = RequestFactory().get("/")
        self.assertContains(views["login"](request), "single sign-on")
        self.assertContains(views["index"](request), "second factor")
        self.assertTrue(getattr(views["login"], "csrf_exempt", False))

    def test_a_later_class_applies(self) -> None:
        self.site.register(PersonContact, PersonAdmin)
        self.site.__class__ = GuardedSite
        self.assert_guarded()

    def test_later_methods_of_the_class_apply(self) -> None:
        self.site.register(PersonContact, PersonAdmin)
        with mock.patch.multiple(admin.AdminSite, login=GuardedSite.login, admin_view=GuardedSite.admin_view):
            self.assert_guarded()

    def test_earlier_methods_of_the_instance_apply(self) -> None:
        guarded = GuardedSite(name="guarded")
        vars(self.site).update(login=guarded.login, admin_view=guarded.admin_view)
        PersonAdmin(PersonContact, SimpleLazyObject(lambda: self.site))  # as `admin.site` is
        self.site.register(PersonContact, PersonAdmin)
        self.assert_guarded()
