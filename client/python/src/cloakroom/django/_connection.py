"""The client of the setting CLOAKROOM, and the requests that this app makes with it."""

import functools
import os
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import Any, TypeVar
from uuid import UUID

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured

from .. import Cloakroom, CloakroomError, Fields, Hits
from .._call import Call, encode

TEST_NODE = "CLOAKROOM_DJANGO_TEST_NODE"
"""The variable with the address and token of the test node. The workers of a parallel run inherit it."""

MAX_PEOPLE = 20_000
"""How many pseudonyms one filter or order may put into an SQL statement."""

_T = TypeVar("_T")


@functools.cache
def client() -> Cloakroom:
    """Return the process's client. The setting CLOAKROOM has its arguments, and optionally a `domain`."""
    options = {name: value for name, value in getattr(settings, "CLOAKROOM", {}).items() if name != "domain"}
    if test_node := os.environ.get(TEST_NODE):
        address, token = test_node.split()
        return Cloakroom(address, token, purpose=options.get("purpose"))
    if "addresses" not in options or "sealed" in options:
        raise ImproperlyConfigured('The setting CLOAKROOM needs "addresses", and does not take "sealed".')
    return Cloakroom(**options)


def domain() -> str | None:
    return None if TEST_NODE in os.environ else getattr(settings, "CLOAKROOM", {}).get("domain")


def read(people: Iterable[UUID], fields: Iterable[str]) -> dict[UUID, Fields]:
    """Read as from a database: see every write, and fail unless everybody got an answer."""
    result = client().resolve(people, fields, form="plain", linearizable=True, partial_budget=False)
    check_answered(result.unavailable)
    return result.subjects


def check_answered(unavailable: Sequence[UUID]) -> None:
    if unavailable:
        raise CloakroomError("unavailable", "a shard did not answer", 503)


def check_count(people: int, verb: str) -> None:
    if people > MAX_PEOPLE:
        raise CloakroomError("too-many", f"more than {MAX_PEOPLE} people {verb}: narrow the query")


def search(fields: Sequence[str], /, **query: Any) -> Iterator[Hits]:
    field = fields[0] if len(fields) == 1 else fields
    return client().search_pages(field, domain=domain(), linearizable=True, **{"limit": 1000, **query})


def deposit_all(people: Iterable[Fields]) -> list[dict[str, Any]]:
    """Deposit provisional people in one request. Each result has an `id`, or a `problem`."""
    where = {"domain": domain()} if domain() else {}
    body = encode(subjects=[{"fields": fields, "provisional": True, **where} for fields in people])
    call = Call("POST", "/v1/subjects/batch", client()._keyed(None), body, expect="results")
    return client()._send(call).body["results"]


def faults(people: Sequence[Fields]) -> list[tuple[int, str, str]]:
    """Return the person's position, the field and the reason for each value that the schema refuses. Store nothing."""
    try:
        deposit_all([*people, {}])  # a node validates the whole batch first, and a person without values is invalid
    except CloakroomError as error:
        if error.code != "schema":
            raise
        return [(int(one.get("item", 0)), one["field"], one["reason"]) for one in error.faults if "field" in one]
    raise CloakroomError("bad-answer", "the node accepted a person without values")


def batched(items: Iterable[_T], size: int) -> Iterator[list[_T]]:
    rest = iter(items)
    while batch := list(islice(rest, size)):
        yield batch
