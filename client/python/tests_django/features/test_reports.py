import json
import subprocess
import sys
from unittest import mock

from asgiref.sync import async_to_sync
from django.db import transaction
from django.test import TransactionTestCase
from django.views.debug import ExceptionReporter

from cloakroom import AsyncCloakroom, CloakroomError, Source
from cloakroom.django import client

from .helpers import OwnNode, customer
from .models import Customer

NAME = "Lovelace"
REFUSED = {"last_name": NAME, "phone": "none"}
WITHOUT_THE_APP = """
import sys
{}
from django.conf import settings
from django.views.debug import ExceptionReporter
settings.configure(SECRET_KEY="key")
try:
    cloakroom.Cloakroom(sys.argv[1], "token").update("no id", dict(last_name="Lovelace"))
except cloakroom.CloakroomError:
    frames = ExceptionReporter(None, *sys.exc_info()).get_traceback_data()["frames"]
    print(len(frames) > 1, "Lovelace" in str([frame["vars"] for frame in frames[1:]]))
"""


def frames_of(call):
    """Return the module and the variables of each frame in the report."""
    try:
        call()
    except Exception:
        frames = ExceptionReporter(None, *sys.exc_info(), is_email=True).get_traceback_data()["frames"]
        return [(frame["tb"].tb_frame.f_globals["__name__"], str(frame["vars"])) for frame in frames if frame["tb"]]
    raise AssertionError("the call has not failed")


class Reports(OwnNode, TransactionTestCase):
    def test_no_frame_of_the_package_shows_a_value(self):
        ada = customer("ada", NAME)
        waiting = AsyncCloakroom(client())

        async def deposit():
            await waiting.deposit(REFUSED)

        async def read_pages():
            return [page async for page in waiting.search_pages("nothing", equals=NAME)]

        def chained():
            try:
                client().deposit(REFUSED)
            except CloakroomError as error:
                raise RuntimeError from error

        calls = {
            "update": lambda: Customer.objects.update(last_name=NAME),
            "bulk_create": transaction.atomic(lambda: Customer.objects.bulk_create([Customer(**REFUSED)])),
            "acreate": lambda: async_to_sync(Customer.objects.all().acreate)(**REFUSED),
            "validator": lambda: Customer._meta.get_field("email").run_validators(NAME),
            "deposit": lambda: client().deposit(REFUSED),
            "not JSON": lambda: client().deposit({"last_name": NAME, "address": object()}),
            "client's update": lambda: client().update(ada.pseudonym, REFUSED),
            "sign_up": lambda: client().sign_up(REFUSED, "k" * 16, str),
            "find_or_create": lambda: client().find_or_create(Source("issuer", "subject"), REFUSED),
            "search_pages": lambda: list(client().search_pages("nothing", equals=NAME)),
            "hide": lambda: client().hide(NAME, [ada.pseudonym], ["nothing"]),
            "async deposit": async_to_sync(deposit),
            "async pages": async_to_sync(read_pages),
            "chained": chained,
        }
        for name, call in calls.items():
            with self.subTest(name):
                shown = [module for module, text in frames_of(call) if NAME in text or self.node.token in text]
                self.assertEqual([m for m in shown if not m.startswith(("django.", "asgiref.", "features."))], [])

    def test_the_applications_frames_keep_their_variables(self):
        def commit(_, number=4711):
            json.loads("4712 apples")

        shown = dict(frames_of(lambda: client().sign_up({"last_name": NAME}, "k" * 16, commit)))
        self.assertIn("4711", shown[__name__])
        self.assertIn("4712", shown["json.decoder"])

    def test_the_client_needs_no_app(self):
        for imports in "import django, cloakroom", "import cloakroom, django":
            command = [sys.executable, "-c", WITHOUT_THE_APP.format(imports), self.node.address]
            self.assertEqual(subprocess.check_output(command, text=True), "True False\n")

    async def test_a_failure_does_not_end_a_coroutine_that_handles_another_error(self):
        went_on = mock.Mock()
        try:
            raise KeyError
        except KeyError:
            with self.assertRaises(CloakroomError):
                await Customer.objects.acreate(**REFUSED)
            went_on()
        went_on.assert_called_once()
