from contextlib import contextmanager
from unittest import mock

from cloakroom._cluster import Cluster

from .models import Customer


def customer(username, last_name="", first_name="", **fields):
    fields.setdefault("email", f"{username}@example.org")
    return Customer.objects.create_user(username, first_name=first_name, last_name=last_name, **fields)


def usernames(rows):
    return [row.username for row in rows]


def fresh(row):
    return type(row).objects.get(pk=row.pk)


@contextmanager
def requests():
    """Yield the list of the calls that go to the node."""
    calls, send = [], Cluster.send
    with mock.patch.object(Cluster, "send", lambda self, call: calls.append(call) or send(self, call)):
        yield calls
