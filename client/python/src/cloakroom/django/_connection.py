"""The client of the setting CLOAKROOM, and the requests that this app makes with it."""

import functools
import inspect
import json
import os
import time
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import Any, TypeVar
from uuid import UUID

from django.conf import settings
from django.core.exceptions import BadRequest, ImproperlyConfigured
from django.db import DEFAULT_DB_ALIAS, connections

from .. import Cloakroom, CloakroomError, Fields, Hits, Written
from .._call import Answer, Call, Drawn, encode, read_headers
from .._errors import hides_variables
from ._actor import current_actor

TEST_NODE = "CLOAKROOM_DJANGO_TEST_NODE"
"""The variable with the address and token of the test node. The workers of a parallel run inherit it."""

MAX_PEOPLE = 20_000
"""How many pseudonyms one filter or order may put into an SQL statement."""

WITHHELD = frozenset[str]()
"""Stands for a value that the token may not read. No JSON value equals it, and it sorts like an empty one."""

_OWN_SETTINGS = "domain", "database"
_CHECK = "/v1/subjects/check"
_T = TypeVar("_T")
_refused: dict[Cloakroom, float] = {}  # when to try the action "read" again


class BadInputError(CloakroomError, BadRequest):
    """What a visitor has typed cannot be stored or searched, so Django answers 400."""


@dataclass(frozen=True)
class Grant:
    """What the client's token may do."""

    principal: str
    actions: frozenset[str]
    fields: frozenset[str]
    requires_actor: bool


class _Client(Cloakroom):
    def _current_actor(self) -> str | None:
        """A view keeps its own actor. Otherwise that of the request or job comes before the one in the setting."""
        if self._owner:
            return self._actor
        return current_actor() or self._actor

    def _send(self, call: Call, changes: str | None = None) -> Answer:
        _check_not_a_copy(call)
        return super()._send(call, changes)

    def _store(self, call: Call, changes: str | None = None) -> Written:
        _check_not_a_copy(call)
        return super()._store(call, changes)


def _check_not_a_copy(call: Call) -> None:
    """The application's own calls belong to no database, so any real one permits them."""
    if _is_write(call) and not any(may_write(db) for db in connections):
        check_may_write(DEFAULT_DB_ALIAS)


def _is_write(call: Call) -> bool:
    if call.path == "/v1/browser-grants":
        return "write" in json.loads(call.body or "{}")
    return call.method != "GET" and not call.reads and not call.path.startswith(_CHECK)


@functools.cache
def client() -> Cloakroom:
    """Return the process's client. The setting CLOAKROOM has its arguments, beside the options of this app."""
    return connect()


@hides_variables
def connect(**changes: Any) -> Cloakroom:
    options = client_options()
    if test_node := os.environ.get(TEST_NODE):
        address, token = test_node.split()
        return _Client(address, token, purpose=options["purpose"])
    if "addresses" not in options:
        raise ImproperlyConfigured('The setting CLOAKROOM needs "addresses".')
    return _Client(**{**options, **changes})


@hides_variables
def client_options() -> dict[str, Any]:
    """Return the client's arguments from the setting CLOAKROOM."""
    options = {k: v for k, v in getattr(settings, "CLOAKROOM", {}).items() if k not in _OWN_SETTINGS}
    known = inspect.signature(Cloakroom).parameters.keys() - {"sealed"}
    if unknown := options.keys() - known:
        raise ImproperlyConfigured(f'The setting CLOAKROOM does not take "{min(unknown)}". Delete it.')
    if not options.get("purpose"):
        raise ImproperlyConfigured(
            "Without a purpose, Django would miss everybody who has objected to anything. "
            'Add CLOAKROOM["purpose"] = "…" to the settings, with a purpose that the schema lists for your fields.'
        )
    return options


def grant() -> Grant | None:
    """Return what the token could do within the last minute, or None if the node is of 0.12.0."""
    return _grant(client(), int(time.monotonic() // 60))


@functools.lru_cache(maxsize=1)
def _grant(node: Cloakroom, _period: int) -> Grant | None:
    return look_up_token(node)


def forget_grant() -> None:
    _grant.cache_clear()


def look_up_token(node: Cloakroom) -> Grant | None:
    try:
        body = node._send(Call("GET", "/v1/token", {}, reads=1, expect="principal")).body
    except CloakroomError as error:
        if error.code != "method-not-allowed":
            raise
        return None
    return Grant(body["principal"], frozenset(body["actions"]), frozenset(body["fields"]), body["require_actor"])


def domain() -> str | None:
    return None if TEST_NODE in os.environ else getattr(settings, "CLOAKROOM", {}).get("domain")


def real_databases() -> Sequence[str]:
    """Return the databases whose rows the node's people belong to."""
    named = getattr(settings, "CLOAKROOM", {}).get("database") or ()
    return [str(one) for one in (named if isinstance(named, list | tuple) else [named])]


def database_names(db: str) -> list[str]:
    """Return the ways to name a database in the setting, the most exact one first."""
    host, port, name = (connections[db].settings_dict[key] for key in ("HOST", "PORT", "NAME"))
    if connections[db].vendor == "sqlite":  # a relative path would match the database in every copy of the project
        return [os.path.abspath(name), str(name)]
    return [f"{host}:{port}/{name}"] * bool(port) + [f"{host}/{name}"] * bool(host) + [str(name)]


def other_databases(db: str) -> Iterator[str]:
    """Yield the databases that the setting names besides this one, without replicas, whose rows may be outdated."""
    names = {*real_databases()} - {*database_names(db)}
    for other in (one for one in connections if names.intersection(database_names(one))):
        with connections[other].cursor() as cursor:
            cursor.execute("SELECT pg_is_in_recovery()" if connections[other].vendor == "postgresql" else "SELECT 0")
            is_replica = cursor.fetchone()[0]
        if not is_replica:
            yield other


def may_write(db: str) -> bool:
    return TEST_NODE in os.environ or bool({*real_databases()} & {*database_names(db)})


def check_may_write(db: str) -> None:
    if may_write(db):
        return
    if not real_databases():
        raise ImproperlyConfigured(ask_for_database(db))
    raise ImproperlyConfigured(
        f'The people in Cloakroom belong to the database in CLOAKROOM["database"], and this is '
        f'"{database_names(db)[0]}". Give a copy its own node. Change the setting if the real database has moved.'
    )


def ask_for_database(db: str) -> str:
    line = f'CLOAKROOM["database"] = {json.dumps(database_names(db)[0])}'
    return (
        "The settings must name the real database, so that a copy of it cannot change the real people. "
        f"If this is the real one, add this line:\n\n    {line}\n"
    )


def schema() -> dict[str, dict[str, Any]]:
    """Return the live fields of the client's purpose by name, or nothing if the token may not read the schema."""
    return _schema(client(), int(time.monotonic() // 600))


@functools.lru_cache(maxsize=1)
def _schema(node: Cloakroom, _period: int) -> dict[str, dict[str, Any]]:
    try:
        fields = node._send(Call("GET", "/v1/schema", {}, expect="fields")).body["fields"]
    except CloakroomError as error:
        if error.code != "denied":
            raise
        return {}
    return {f["name"]: f for f in fields if not f.get("retired") and node._purpose in f["purposes"]}


def states(people: Iterable[UUID]) -> dict[UUID, str]:
    """Return "stored", "provisional", "restricted", "erasure-scheduled", "erased" or "absent". Read no value."""
    found: dict[UUID, str] = {}
    for some in batched(people, 1000):
        body = encode(subjects=[{"id": str(person)} for person in some])
        call = Call("POST", f"{_CHECK}?details=true", client()._headers(), body, expect="states")
        found.update(zip(some, client()._send(call).body["states"], strict=True))
    return found


def read(people: Iterable[UUID], fields: Collection[str], partly: bool = False) -> dict[UUID, Fields]:
    """Read as from a database: see every write, and fail unless everybody got an answer.

    Also fail if a field is withheld. With `partly`, its values are WITHHELD instead.
    """
    result = client().resolve(people, fields, form="plain", linearizable=True, partial_budget=False)
    check_answered(result.unavailable)
    if partly:
        return mark_withheld(result.subjects, fields, result.withheld)
    if result.withheld:
        raise CloakroomError("denied", f"the grant or the purpose withholds {', '.join(result.withheld)}", 403)
    return result.subjects


def mark_withheld(people: dict[_T, Fields], fields: Iterable[str], withheld: Sequence[str]) -> dict[_T, Fields]:
    """Give everybody the value WITHHELD in each field that an answer withholds."""
    if not people or not withheld:
        return people
    anybody = str(next(iter(people)))
    marks = dict.fromkeys(_whole_list(anybody, list(fields), withheld), WITHHELD)
    return {person: {**marks, **values} for person, values in people.items()}


def _whole_list(person: str, fields: Sequence[str], withheld: Sequence[str]) -> Sequence[str]:
    """Complete a list that the node has cut, by asking again without the fields that it names.

    The list is the same for every person. One of the remaining fields is readable, so the node refuses no request.
    """
    if "*" not in withheld:
        return withheld
    named = [name for name in fields if name in withheld]
    if not named:
        return fields
    rest = [name for name in fields if name not in withheld]
    result = client().resolve([person], rest, form="plain", linearizable=True, partial_budget=False)
    check_answered(result.unavailable)
    return [*named, *_whole_list(person, rest, result.withheld)]


def get(person: UUID, fields: Collection[str] = ()) -> dict[str, Any] | None:
    """Return a person's `fields` and `version`, or {} if there is no such person, or None if the token may not ask.

    A withheld field has the value WITHHELD. `renew` lists the fields whose renewal is due, or has "*" if any may be.
    After a refusal, do not ask again for a minute.
    """
    if time.monotonic() < _refused.get(client(), 0):
        return None
    path = f"/v1/subjects/{person}?fields={','.join(fields)}" if fields else f"/v1/subjects/{person}"
    try:
        answer = client()._send(Call("GET", path, read_headers(client()._purpose, None, True), reads=1))
    except CloakroomError as error:
        if error.code == "not-found":
            return {}
        if error.code != "denied":
            raise
        _refused[client()] = time.monotonic() + 60
        return None
    marked = mark_withheld({person: answer.body["fields"]}, fields, answer.withheld)
    return {**answer.body, "fields": marked[person], "renew": (answer.renew or "*").split(",")}


def patch(person: UUID, values: Fields, version: str | None, draft: UUID | None) -> str | None:
    """Write the values, remove them from their draft, and return the person's new version.

    With a version, the request of a process that has died cannot overwrite a later write.
    """
    headers = {**client()._keyed(None), "If-Match": version and f'"{version}"'}
    body = encode(fields=values, **{"from": draft and str(draft)})
    call = Call("PATCH", f"/v1/subjects/{person}", headers, body, once=not version)
    written = client()._store(call, str(person))
    return version and written.version


def create(person: UUID, values: Fields, draft: UUID | None) -> None:
    """Store a person under their old pseudonym, and empty the draft. Keep what another commit has just stored."""

    def put(condition: str | None) -> None:
        headers, body = {**client()._keyed(None), "If-None-Match": condition}, encode(fields=values, domain=domain())
        client()._store(Call("PUT", f"/v1/subjects/{person}", headers, body), str(person))

    # An expired person exists until the node wipes them, but takes no PATCH.
    for write in lambda: put("*"), lambda: patch(person, values, None, draft):
        try:
            write()
            break
        except CloakroomError as error:
            if error.code not in ("version", "not-found"):
                raise
    else:
        put(None)
    clear(draft, values)


def clear(draft: UUID | None, fields: Iterable[str]) -> None:
    try:
        if draft:
            client().update(draft, dict.fromkeys(fields))
    except CloakroomError as error:
        if error.code not in ("erased", "not-found"):
            raise


def check_answered(unavailable: Sequence[UUID | str]) -> None:
    if unavailable:
        raise CloakroomError("unavailable", "a shard did not answer", 503)


def check_count(people: int, verb: str, most: int = 0) -> None:
    most = most or MAX_PEOPLE
    if people > most:
        raise BadInputError("too-many", f"more than {most} people {verb}: narrow the query")


def search(fields: Sequence[str], /, **query: Any) -> Iterator[Hits]:
    field = fields[0] if len(fields) == 1 else fields
    return client().search_pages(field, domain=domain(), linearizable=True, **{"limit": 1000, **query})


def deposit_all(people: Iterable[Fields], **members: Any) -> list[dict[str, Any]]:
    """Deposit provisional people in one request. Each result has an `id`, or a `problem`."""
    where = {"domain": domain()} if domain() else {}
    body = encode(subjects=[{"fields": fields, "provisional": True, **where, **members} for fields in people])
    drawn = None if "id" in members else Drawn.now()
    call = Call("POST", "/v1/subjects/batch", client()._keyed(None), body, expect="results", drawn=drawn)
    return client()._send(call).body["results"]


def deposit_unless_taken(people: Sequence[Fields]) -> list[dict[str, Any]]:
    """Like `deposit_all`, but take no unique value from a provisional person."""
    return deposit_all(people, take_over=False)


@hides_variables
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
