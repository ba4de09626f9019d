"""The audit log names the signed-in user. The token requires an actor, so a call without one fails."""

import json
from contextlib import contextmanager
from unittest import mock

from django.conf import settings
from django.contrib.auth import logout
from django.core import checks
from django.db import transaction
from django.http import HttpResponse, StreamingHttpResponse
from django.test import TransactionTestCase, override_settings
from django.urls import include, path
from rest_framework.authentication import BasicAuthentication
from rest_framework.decorators import api_view, authentication_classes
from rest_framework.response import Response

from cloakroom import CloakroomError
from cloakroom.django import as_actor, client
from cloakroom.django._setting_checks import check_settings

from .grants import Grants
from .helpers import customer, fresh, requests, sync
from .models import Customer

MIDDLEWARE = "cloakroom.django.middleware.ActorMiddleware"


def names():
    return (row.last_name for row in Customer.objects.order_by("pk"))


def rename_all(request):
    with transaction.atomic():  # several people are written by several threads
        for row in Customer.objects.all():
            row.last_name = "Renamed"
            row.save()
    return HttpResponse()


def leave(request):
    user = request.user
    logout(request)
    user.delete()
    return HttpResponse()


async def read_async(request):
    return HttpResponse([row.last_name async for row in Customer.objects.order_by("pk")])


async def call_async(request):
    row = await Customer.objects.afirst()
    return HttpResponse(client().name(row.pseudonym, field="last_name"))


async def stream_async(request):
    return StreamingHttpResponse(row.last_name async for row in Customer.objects.order_by("pk"))


@api_view()
@authentication_classes([BasicAuthentication])
def read_api(request):
    return Response(list(names()))


urlpatterns = [
    path("read", lambda request: HttpResponse(names())),
    path("stream", lambda request: StreamingHttpResponse(row.last_name for row in Customer.objects.iterator())),
    path("plain", lambda request: HttpResponse()),
    path("rename", rename_all),
    path("leave", leave),
    path("read-async", read_async),
    path("call-async", call_async),
    path("stream-async", stream_async),
    path("api", read_api),
    path("", include("urls")),
]


@override_settings(ROOT_URLCONF=__name__, MIDDLEWARE=[MIDDLEWARE, *settings.MIDDLEWARE])
class Actors(Grants, TransactionTestCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.operate("principals create desk --like whole --require-actor --out desk")

    def setUp(self):
        super().setUp()
        self.bob = customer("bob", "Quill", password="secret", is_staff=True)
        self.client.force_login(self.ada)
        self.async_client.force_login(self.ada)
        self.enterContext(self.grant("desk"))

    @contextmanager
    def calls_by(self, *actors):
        with requests() as calls:
            yield
        self.assertEqual({call.actor for call in calls if call.path != "/v1/token"}, {str(one) for one in actors})

    def test_the_history_names_who_has_read_and_who_has_written(self):
        self.assertContains(self.client.get(f"/admin/features/customer/{self.bob.pk}/change/"), "Quill")
        self.client.force_login(self.bob)
        self.client.get("/rename")
        log = json.loads(self.operate(f"audit query --subject {self.bob.pseudonym} --json"))
        self.assertEqual({read["actor"] for read in log["reads"]}, {str(self.ada.pk), str(self.bob.pk)})
        self.assertEqual([call["actor"] for call in log["history"] if call["action"] == "update"], [str(self.bob.pk)])

    def test_every_call_of_a_request_has_its_user(self):
        for url in "/read", "/stream", "/rename":
            with self.subTest(url), self.calls_by(self.ada.pk):
                self.client.get(url).getvalue()
        with as_actor("test"):
            self.assertEqual(list(names()), ["Renamed"] * 2)

    async def test_async_views_have_the_user_too(self):
        for url in "/read", "/read-async", "/call-async":
            with self.subTest(url), self.calls_by(self.ada.pk):
                self.assertContains(await self.async_client.get(url), "Voss")
        with self.calls_by(self.ada.pk):
            response = await self.async_client.get("/stream-async")
            self.assertEqual([chunk async for chunk in response.streaming_content], [b"Voss", b"Quill"])

    def test_a_visitor_can_log_in_and_is_named_from_then_on(self):
        self.client.logout()
        with self.calls_by("anonymous", self.bob.pk):
            response = self.client.post("/admin/login/", {"username": "bob", "password": "secret"})
        self.assertEqual(response.status_code, 302)
        self.client.logout()
        with self.calls_by("anonymous", self.bob.pk):
            self.assertContains(self.client.get("/api", headers={"Authorization": "Basic Ym9iOnNlY3JldA=="}), "Voss")

    def test_whoever_deletes_their_account_is_its_actor(self):
        with self.calls_by(self.ada.pk):
            self.client.get("/leave")
        self.assertEqual(list(Customer.objects.all()), [self.bob])

    def test_loading_the_user_may_read_a_value(self):
        check = mock.patch(
            "django.contrib.auth.backends.ModelBackend.user_can_authenticate", lambda _, user: user.email
        )
        with check, self.calls_by("anonymous", self.ada.pk):
            self.assertContains(self.client.get("/read"), "Quill")

    def test_a_request_without_a_call_loads_no_user(self):
        with self.assertNumQueries(0):
            self.assertNotIn("Vary", self.client.get("/plain"))

    def test_the_actor_ends_with_its_request_or_block(self):
        self.client.get("/read")
        with self.calls_by("nightly", self.bob.pk, "other"), as_actor("nightly"):
            list(names())
            with as_actor(self.bob):
                list(names())
            client().as_actor("other").resolve([self.ada.pseudonym], ["email"])
        self.assertRaisesRegex(CloakroomError, "Actor", lambda: fresh(self.ada).email)
        self.assertRaises(TypeError, as_actor(Customer()).__enter__)

    def test_the_daily_command_names_itself(self):
        with self.calls_by("cloakroom_sync"):
            self.assertEqual(sync("--without-rows", "ignore"), "ok")

    def test_a_write_without_an_actor_raises_before_the_commit(self):
        with as_actor("job"):
            row = fresh(self.bob)
            self.assertEqual(row.last_name, "Quill")
        self.assertRaisesRegex(CloakroomError, "(?i)actor", row.delete)
        self.assertEqual(Customer.objects.count(), 2)

    def test_the_check_misses_the_middleware_only_if_the_token_requires_an_actor(self):
        def warns():
            return "cloakroom.W014" in [message.id for message in checks.run_checks()]

        self.assertFalse(warns())
        with self.modify_settings(MIDDLEWARE={"remove": MIDDLEWARE}):
            self.assertTrue(warns())
            for token in "whole", "missing":
                with self.grant(token):
                    self.assertFalse(warns())

    def test_the_check_refuses_an_address_as_the_actor(self):
        with mock.patch.object(Customer._meta, "pk", Customer._meta.get_field("email")):
            self.assertEqual([message.id for message in check_settings()], ["cloakroom.E013"])
