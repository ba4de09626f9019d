"""Makes transactions that write the same unique value take turns, as a unique index would."""

import os
import unicodedata
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any
from uuid import UUID

from django.core.exceptions import BadRequest
from django.db import IntegrityError, connections, transaction
from django.db.models import Q
from django.utils.crypto import salted_hmac

from .. import Fields
from ._connection import TEST_NODE, schema, search
from ._lookups import find
from ._pending import NO_ROW, PendingWrite
from .fields import personal_fields

# A transaction has an advisory lock for each value. The server's lock table is small, so past _MAX_LOCKS it shares
# one lock with the other large transactions. Only a write that wants a provisional person's value waits for that one.
_MAX_LOCKS = 1000
_LARGE = 0x636C6B72  # "clkr"
_COUNT = """SELECT set_config('cloakroom.locks',
    (COALESCE(NULLIF(current_setting('cloakroom.locks', true), ''), '0')::int + %s)::text, true)::int"""
_LOCK_EACH = "SELECT pg_advisory_xact_lock(key) FROM unnest(%s::bigint[]) key"
_GROUP_SIZE = 50  # the node needs a commit for each value that it takes over


class _TakenError(IntegrityError, BadRequest):
    """A form cannot always see who has a unique value, so Django answers 400."""


def taken(model: Any, name: str, position: int = 0) -> IntegrityError:
    return _TakenError(f"{model._meta.label}: another person has this value of {name}{where(position)}")


def where(position: int) -> str:
    """Name an instance of `bulk_create` in an error, which must not quote its values."""
    return f" (at index {position} of the batch)" if position else ""


def names(model: Any, values: Fields) -> list[str]:
    """Return the unique fields that have a value."""
    declared = {field.cloakroom_field for field in personal_fields(model) if field.unique}
    given = sorted(name for name, value in values.items() if value is not None)
    return [name for name in given if name in declared or schema().get(name, {}).get("unique")]


def values_of(model: Any, people: Collection[Fields]) -> list[tuple[str, Any]]:
    """Return the field and the value of each unique value."""
    unique = names(model, {name: value for values in people for name, value in values.items() if value is not None})
    return [(name, values[name]) for name in unique for values in people if values.get(name) is not None]


def is_enforced(fields: Iterable[str]) -> bool:
    """Report whether the node itself refuses duplicates in these fields."""
    return TEST_NODE not in os.environ and all(schema().get(name, {}).get("unique") for name in fields)


def lock(db: str, model: Any, people: Sequence[Fields]) -> None:
    """Wait for the open transactions that write the same values, and make later ones wait."""
    if not (values := values_of(model, people)):
        return
    if connections[db].vendor != "postgresql":
        PendingWrite.objects.using(db).filter(pk=0).delete()  # takes SQLite's lock for writing
    elif _select(db, _COUNT, len(values)) <= _MAX_LOCKS:
        _select(db, _LOCK_EACH, _keys(values))
    else:
        _select(db, "SELECT pg_advisory_xact_lock_shared(%s)", _LARGE)


def own_holder(db: str, model: Any, name: str, value: str, own: Collection[UUID | None]) -> UUID | None:
    """Refuse a value that a row or a draft has, unless that is one of `own`, which is then returned."""
    return next((one for one in _holders(db, model, name, value, own) if one in own), None)


def check_free(db: str, model: Any, people: Mapping[int, Fields], own: Collection[UUID | None]) -> None:
    """Refuse a value that a row or a draft has. If somebody else has one, wait until their transaction has ended."""

    def holders() -> list[UUID]:
        values = ((i, *value) for i in people for value in values_of(model, [people[i]]))
        return [one for i, name, value in values for one in _holders(db, model, name, value, own, i)]

    _wait(db, _LOCK_EACH, _keys(values_of(model, people.values())))  # a large transaction does not have these locks
    alone = _wait(db, "SELECT pg_try_advisory_xact_lock(%s)", _LARGE)
    if holders() and not alone:
        _wait(db, "SELECT pg_advisory_xact_lock(%s)", _LARGE)
        holders()


def distinct_groups(model: Any, people: Mapping[int, Fields]) -> Iterator[dict[int, Fields]]:
    """Split the people so that no two in a group can have the same value, which one would take from the other."""
    group, seen = dict[int, Fields](), set[int]()
    for i, values in people.items():
        keys = _keys(values_of(model, [values]))
        if seen.intersection(keys) or len(group) == _GROUP_SIZE:
            yield group
            group, seen = {}, set()
        group[i] = values
        seen.update(keys)
    if group:
        yield group


def _holders(db: str, model: Any, name: str, value: str, own: Collection[UUID | None], position: int = 0) -> list[UUID]:
    if TEST_NODE in os.environ:  # it has no unique fields, and a TestCase never commits
        holders, pending = [one for one in find(db, [name], equals=value) if one not in own], Q(pk__in=[])
    else:
        holders = [UUID(id) for page in search([name], equals=value) for id in page.ids]
        pending = Q(person__in=holders) | Q(draft__in=holders)
    rows, writes = model._base_manager.using(db), PendingWrite.objects.using(db).exclude(action=NO_ROW)
    others = holders and not any(one in own for one in holders)
    if others and (rows.filter(pseudonym__in=holders).exists() or writes.filter(pending).exists()):
        raise taken(model, name, position)
    return holders


def _keys(values: Iterable[tuple[str, Any]]) -> list[int]:
    """Return a lock's number for each value, which is the same for all its spellings."""
    keys: list[int] = []
    for name, value in values:
        local, _, host = unicodedata.normalize("NFKC", str(value)).casefold().partition("@")
        with suppress(UnicodeError):
            host = "".join(p[4:].encode().decode("punycode") if p.startswith("xn--") else p for p in host.split("."))
        text = "".join(filter(str.isalnum, local + host.casefold()))
        text = text[-7:] if text.isdigit() else text  # the spellings of a phone number differ at its start
        keys.append(int.from_bytes(salted_hmac(f"cloakroom {name}", text, algorithm="sha256").digest()[:7], "big"))
    return sorted(keys)


def _wait(db: str, sql: str, argument: Any) -> Any:
    """Take locks, and release them at once."""
    if connections[db].vendor != "postgresql":
        return True
    with transaction.atomic(db):
        result = _select(db, sql, argument)
        transaction.set_rollback(True, db)
    return result


def _select(db: str, sql: str, argument: Any) -> Any:
    with connections[db].cursor() as cursor:
        cursor.execute(sql, [argument])
        return cursor.fetchone()[0]
