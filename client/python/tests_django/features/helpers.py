import io
import os
from contextlib import contextmanager
from unittest import mock

from django.core.management import CommandError, call_command
from django.db import connections, transaction
from django.test import override_settings

from cloakroom._call import Call, encode
from cloakroom._cluster import Cluster
from cloakroom.django._connection import TEST_NODE, client
from cloakroom.testing import start_node

from .models import Customer


class OwnNode:
    """Gives each test an empty node that enforces unique values."""

    databases = frozenset(["default", "archive"])

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.node = cls.enterClassContext(start_node(schema="schema.yaml"))
        cls.enterClassContext(mock.patch.dict(os.environ))
        del os.environ[TEST_NODE]
        cls.options = {"addresses": cls.node.address, "token": cls.node.token, "purpose": "shop"}
        cls.options["database"] = both_databases()
        cls.enterClassContext(override_settings(CLOAKROOM=cls.options))

    def setUp(self):
        self.node.reset()
        super().setUp()


def both_databases():
    return [connections[db].settings_dict["NAME"] for db in connections]


def flag(row, **flags):
    client()._send(Call("PATCH", f"/v1/subjects/{row.pseudonym}/flags", {}, encode(**flags), expect="hold"))


def customer(username, last_name="", first_name="", **fields):
    fields.setdefault("email", f"{username}@example.org")
    return Customer.objects.create_user(username, first_name=first_name, last_name=last_name, **fields)


def usernames(rows):
    return [row.username for row in rows]


def fresh(row):
    return type(row).objects.get(pk=row.pk)


@contextmanager
def requests():
    """Yield the list of the calls that go to the node, except for the one that the clock repeats every minute."""
    calls, send = [], Cluster.send

    def record(self, call):
        if call.path != "/v1/token":
            calls.append(call)
        return send(self, call)

    with mock.patch.object(Cluster, "send", record):
        yield calls


@contextmanager
def rolled_back():
    with transaction.atomic():
        yield
        transaction.set_rollback(True)


def crash_after_commit():
    return mock.patch("cloakroom.django._commit._after_commit")


def sync(*args):
    out = io.StringIO()
    try:
        call_command("cloakroom_sync", *args, stdout=out)
    except CommandError as error:
        return f"{out.getvalue()}{error}"
    return "ok"
