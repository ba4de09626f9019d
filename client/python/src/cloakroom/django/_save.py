"""Stores the personal values of one instance, inside the database's transaction."""

import os
import unicodedata
from collections.abc import Collection, Iterable
from contextlib import suppress
from typing import Any
from uuid import UUID

from django.core.exceptions import BadRequest
from django.db import IntegrityError, connections
from django.db.models import Q
from django.utils.crypto import salted_hmac

from .. import CloakroomError, Fields
from . import _pending
from ._batch import keep_values
from ._connection import TEST_NODE, BadInputError, check_may_write, client, domain, may_write, read, schema, search
from ._lookups import find
from ._pending import UPDATE, PendingWrite
from .fields import personal_fields, same, stored_names

_ALL_VALUES = 0x636C6B72  # "clkr", the advisory lock for all unique values
_MAX_LOCKS = 1000  # so many fit into the server's lock table


class _TakenError(IntegrityError, BadRequest):
    """A form cannot always see who has a unique value, so Django answers 400."""


def create(db: str, model: Any, values: Fields) -> UUID | None:
    """Return the pseudonym of a new person, or None if all values are empty."""
    for name in _unique(model, values):
        _check_free(db, model, name, values[name], ())
    if person := _deposit(db, model, values):
        _pending.add(db, person, _pending.CLAIM)
    return person


def update(db: str, model: Any, person: UUID, values: Fields) -> bool:
    """Store the values that differ. Return False if the person cannot be read. The caller has locked their row."""
    rows, drafts = PendingWrite.objects.using(db), dict[str, UUID | None]()
    if _pending.any_rows(db):  # the lock keeps other processes from finishing them meanwhile
        drafts.update(rows.filter(person=person, action=UPDATE).select_for_update().values_list("field", "draft"))
    current = _pending.read_current(db, [person], stored_names(model)).get(person)
    keep_values(db, model, person, current)
    if current is None:
        return False
    values = {name: value for name, value in values.items() if not same(value, current.get(name))}
    own = {
        name: _check_free(db, model, name, values[name], (person, drafts.get(name))) for name in _unique(model, values)
    }
    drafted = {name: value for name, value in values.items() if not own.get(name)}
    draft = _deposit(db, model, drafted)
    for name, value in values.items():
        # No new draft can hold a unique value that the person has in some spelling. So that is written at once.
        if (holder := own.get(name)) and read([holder], [name]).get(holder, {}).get(name) != value:
            check_may_write(db)
            client().update(holder, {name: value})
        if holder == person:
            rows.filter(person=person, action=UPDATE, field=name).delete()
        if (replaced := drafts.get(name)) and replaced != holder:
            _pending.add(db, replaced, UPDATE, {name: None})
    if drafted:
        _pending.add(db, person, UPDATE, {name: None if value is None else draft for name, value in drafted.items()})
    return True


def renew(db: str, person: UUID, names: Iterable[str]) -> None:
    """Write the values again whose retention counts from the last write. A failure must not fail a login."""
    try:
        names = [name for name in names if schema().get(name, {}).get("retention_from") == "last_write"]
        found = client().get(person, linearizable=True) if names and may_write(db) else None
        if found and (values := {name: found.fields[name] for name in names if name in found.fields}):
            client().update(person, values, version=found.version)
    except CloakroomError as error:
        _pending.log.warning("cloakroom: the retention of %s was not renewed: %s", person, error)


def _deposit(db: str, model: Any, values: Fields) -> UUID | None:
    if not (values := {name: value for name, value in values.items() if value is not None}):
        return None
    check_may_write(db)
    try:
        return UUID(client().deposit(values, domain=domain(), provisional=True).id)
    except CloakroomError as error:
        if error.code == "value-taken":
            raise _TakenError(f"{model._meta.label}: {error}") from error
        if error.code in ("schema", "too-large"):
            raise BadInputError(**vars(error)) from None
        raise


def _unique(model: Any, values: Fields) -> list[str]:
    declared = {field.cloakroom_field for field in personal_fields(model) if field.unique}
    given = sorted(name for name, value in values.items() if value is not None)
    return [name for name in given if name in declared or schema().get(name, {}).get("unique")]


def _check_free(db: str, model: Any, name: str, value: str, own: Collection[UUID | None]) -> UUID | None:
    """Refuse a value that a row or a draft has, unless that is one of `own`, which is then returned.

    The node would let us take the value from a provisional person, and a rollback would not give it back.
    """
    _lock(db, name, str(value))
    if TEST_NODE in os.environ:  # it has no unique fields, and a TestCase never commits
        holders, pending = [one for one in find(db, [name], equals=value) if one not in own], Q(pk__in=[])
    else:
        holders = [UUID(id) for page in search([name], equals=value) for id in page.ids]
        pending = Q(person__in=holders) | Q(draft__in=holders)
    if mine := next((one for one in holders if one in own), None):
        return mine
    rows, writes = model._base_manager.using(db), PendingWrite.objects.using(db)
    if holders and (rows.filter(pseudonym__in=holders).exists() or writes.filter(pending).exists()):
        raise _TakenError(f"{model._meta.label}: another person has this value of {name}")
    return None


def _lock(db: str, name: str, value: str) -> None:
    """Wait for the open transactions that write the same value, as a unique index would."""
    connection = connections[db]
    if connection.vendor != "postgresql":
        PendingWrite.objects.using(db).filter(pk=0).delete()  # takes SQLite's lock for writing
        return
    local, _, host = unicodedata.normalize("NFKC", value).casefold().partition("@")
    with suppress(UnicodeError):
        host = "".join(p[4:].encode().decode("punycode") if p.startswith("xn--") else p for p in host.split("."))
    text = "".join(filter(str.isalnum, local + host.casefold()))
    text = text[-7:] if text.isdigit() else text  # the spellings of a phone number differ at its start
    key = int.from_bytes(salted_hmac(f"cloakroom {name}", text, algorithm="sha256").digest()[:7], "big")
    with connection.cursor() as cursor:
        if len(connection.run_on_commit) < _MAX_LOCKS:  # each write of this transaction has added a callback
            cursor.execute("SELECT pg_advisory_xact_lock_shared(%s), pg_advisory_xact_lock(%s)", [_ALL_VALUES, key])
        else:
            cursor.execute("SELECT pg_advisory_xact_lock(%s)", [_ALL_VALUES])
