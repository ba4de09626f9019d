"""Stores the personal values of one instance, inside the database's transaction."""

import unicodedata
import zlib
from typing import Any
from uuid import UUID

from django.db import IntegrityError, connections

from .. import CloakroomError, Fields
from . import _pending
from ._connection import client, domain, search
from ._query import find
from .fields import personal_fields

_LOCK_CLASS = 0x636C6B72  # "clkr"; PostgreSQL's advisory locks have two numbers
_LOCKS = 1024  # the number says next to nothing about a value, and so many fit into the server's lock table


def create(db: str, model: Any, values: Fields) -> UUID | None:
    """Return the pseudonym of a new person, or None if all values are empty."""
    if not (person := _deposit(db, model, None, values)):
        return None
    _pending.add(db, person, _pending.CLAIM)
    return person


def update(db: str, model: Any, person: UUID, values: Fields) -> None:
    current = _pending.read_current(db, [person], list(values)).get(person)
    if current is None:
        raise CloakroomError("not-found", "the person is erased, expired or restricted, and takes no values")
    values = {name: value for name, value in values.items() if value != current.get(name)}
    draft, direct = None, {}
    try:
        draft = _deposit(db, model, person, values)
    except IntegrityError:
        # No draft can hold another spelling of the person's own unique value. That is safe to write at once.
        direct = {name: values.pop(name) for name in _unique(model, values) if _holders(name, values[name]) == [person]}
        if not direct:
            raise
        draft = _deposit(db, model, person, values)
        client().update(person, direct)
        _pending.PendingWrite.objects.using(db).filter(person=person, field__in=direct).delete()
    if values:
        _pending.add(db, person, _pending.UPDATE, {f: None if v is None else draft for f, v in values.items()})


def _deposit(db: str, model: Any, person: UUID | None, values: Fields) -> UUID | None:
    values = {name: value for name, value in values.items() if value is not None}
    for name in _unique(model, values):
        _check_free(db, model, person, name, values[name])
    try:
        return client().deposit(values, domain=domain(), provisional=True).id.uuid if values else None
    except CloakroomError as error:
        if error.code == "value-taken":
            raise IntegrityError(f"{model._meta.label}: {error}") from error
        raise


def _unique(model: Any, values: Fields) -> list[str]:
    names = (field.cloakroom_field for field in personal_fields(model) if field.unique)
    return [name for name in names if values.get(name) is not None]


def _holders(name: str, value: str) -> list[UUID]:
    return [id.uuid for page in search([name], equals=value) for id in page.ids]


def _check_free(db: str, model: Any, person: UUID | None, name: str, value: str) -> None:
    """Refuse a value that a row has. The node would let us take it from a person who is not claimed yet."""
    if connections[db].vendor == "postgresql":
        # Wait for open transactions that write the same value. All its spellings end in the same letters.
        letters = filter(str.isalnum, unicodedata.normalize("NFKC", value).casefold().partition("@")[0])
        lock = zlib.crc32("".join(letters)[-4:].encode()) % _LOCKS
        with connections[db].cursor() as cursor:
            cursor.execute("SELECT pg_advisory_xact_lock(%s, %s)", [_LOCK_CLASS, lock])
    others = [one for one in find(db, [name], equals=value) if one != person]
    drafts = _pending.PendingWrite.objects.using(db).filter(draft__in=others).exclude(person=person)
    if model._base_manager.using(db).filter(pseudonym__in=others).exists() or drafts.exists():
        raise IntegrityError(f"{model._meta.label}: another person has this value of {name}")
