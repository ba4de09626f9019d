"""The outbox table of the writes that Cloakroom must still get, and the reads that take them into account.

A new person is provisional until the commit. Changed values wait in a draft, which is a provisional person too. So
the node has validated them before the commit, the table holds no value, and another process can finish after a crash.
Until a write is finished, every reader takes the value from its draft.
"""

import logging
from collections.abc import Callable, Collection, Sequence
from datetime import datetime, timedelta
from typing import Any, TypeVar
from uuid import NAMESPACE_OID, UUID, uuid5

from django.apps import apps
from django.db import OperationalError, ProgrammingError, connections, models, router, transaction
from django.utils import timezone

from .. import CloakroomError, Fields
from ._connection import read

UPDATE, CLAIM, ERASE = "update", "claim", "erase"
MOVED_OUT = "moved"  # a value that is in a column again, and is erased when an operator says so
REMOVED = "remove"  # likewise, a value whose field a migration has removed
NO_ROW = "no-row"  # no write: a person has lost their row, and may not be erased
HAS_COLUMN = "column"  # no write: a field has moved out of the table whose `table_id` stands in place of a person
# An update that has failed for good; with a draft, it may also have succeeded just before a crash. Without a field, it
# is a refused claim.
LOST = "lost"

_RETRY = timedelta(minutes=5)
_MAX_READS = 20
# A transaction's snapshot can hide the marks of a move. It also hides the new column, but not from this function.
_NEW_COLUMN = "SELECT has_column_privilege(oid, (relnatts + 1)::int2, 'SELECT') FROM pg_class WHERE oid = %s::regclass"
_T = TypeVar("_T")
log = logging.getLogger("cloakroom")

Drafts = dict[tuple[UUID, str], UUID | None]
"""The draft for a person and a field. None clears the field."""


def next_try() -> datetime:
    return timezone.now() + _RETRY


class PendingWrite(models.Model):
    """What Cloakroom must still do for a person. An update without a draft erases the field."""

    person = models.UUIDField()
    action = models.CharField(max_length=6)
    field = models.CharField(max_length=255, default="")
    draft = models.UUIDField(null=True, db_index=True)
    retry_at = models.DateTimeField(default=next_try, db_index=True)
    # Only this principal finishes the write. It is empty if the process or the node was of release 0.12.0.
    principal = models.CharField(max_length=64, default="", db_default="")
    actor = models.CharField(max_length=256, default="", db_default="")  # as in the header
    refused = models.BooleanField(default=False, db_default=False)  # the node has answered 403

    class Meta:
        default_permissions = ()
        unique_together = (("person", "action", "field"),)


def has_outbox(db: str) -> bool:
    return PendingWrite._meta.db_table in connections[db].introspection.table_names()


def cancel_erasure(db: str, person: UUID) -> bool:
    """Drop a person's pending erasure, because they have a row again. Report whether there was one."""
    erasures = PendingWrite.objects.using(db).filter(person=person, action=ERASE)
    if not erasures.delete()[0]:
        return False
    transaction.on_commit(lambda: log_spared(person), db)
    return True


def log_spared(person: UUID) -> None:
    log.warning("cloakroom: %s is not erased, because a row has their pseudonym", person)


def table_id(model: Any) -> UUID:
    return uuid5(NAMESPACE_OID, model._meta.db_table)


def check_not_moved(db: str, model: Any, fields: Collection[str]) -> None:
    """Stop a process with the models from before a move out, whose writes would never reach the new column."""
    if PendingWrite.objects.using(db).filter(person=table_id(model), action=HAS_COLUMN, field__in=fields).exists():
        raise ProgrammingError(f"A field of {model._meta.label} has moved out of Cloakroom. Restart with the new code.")
    if fields and connections[db].vendor == "postgresql":
        with connections[db].cursor() as cursor:
            cursor.execute(_NEW_COLUMN, [connections[db].ops.quote_name(model._meta.db_table)])
            if any(answer is not None for (answer,) in cursor):
                raise OperationalError(f"{model._meta.label} got a new column during this transaction. Repeat it.")


def forget_columns(db: str, model: Any, fields: Collection[str]) -> None:
    PendingWrite.objects.using(db).filter(person=table_id(model), action=HAS_COLUMN, field__in=fields).delete()


def tables(db: str | None = None) -> set[Any]:
    """Return the models that have a column of pseudonyms, in one database or in any."""
    found = {m._meta.get_field("pseudonym").model for m in apps.get_models() if hasattr(m, "_is_person")}
    return {table for table in found if not db or router.allow_migrate_model(db, table)}


def with_rows(db: str, people: Collection[Any]) -> set[UUID]:
    """Return those of the people who have a row."""
    if not people:
        return set()
    queries = (models.QuerySet(table, using=db).filter(pseudonym__in=people) for table in tables(db))
    return {person for rows in queries for person in rows.order_by().values_list("pseudonym", flat=True)}


def any_rows(db: str, actions: Sequence[str] = (UPDATE,)) -> bool:
    """Report whether such a write is pending. Every read asks this, and the ORM would take five times as long."""
    with connections[db].cursor() as cursor:
        cursor.execute(f"SELECT 1 FROM cloakroom_pendingwrite WHERE action IN ({str(list(actions))[1:-1]}) LIMIT 1")
        return bool(cursor.fetchone())


def with_drafts(
    db: str, fields: Sequence[str], people: Sequence[UUID] | None, ask: Callable[[Drafts], _T]
) -> tuple[_T, dict[UUID, Fields]]:
    """Call `ask` with the pending drafts of these people, or of everybody. Return its result and the pending values.

    A draft loses its value when the person gets it. `ask` may then have found it in neither, so it is called again.
    """
    finished = set[tuple[UUID, str]]()
    for _ in range(_MAX_READS):
        if not any_rows(db):
            return ask({}), {}
        rows = PendingWrite.objects.using(db).filter(action=UPDATE, field__in=fields)
        rows = rows if people is None else rows.filter(person__in=people)
        rows = [row for row in rows if (row.draft, row.field) not in finished]
        answer = ask({(row.person, row.field): row.draft for row in rows})
        found = read({row.draft for row in rows if row.draft}, fields, partly=True)
        if not (empty := [row for row in rows if row.draft and row.field not in found.get(row.draft, ())]):
            values: dict[UUID, Any] = {}
            for row in rows:
                values.setdefault(row.person, {})[row.field] = row.draft and found[row.draft][row.field]
            return answer, values
        finished.update((row.draft, row.field) for row in empty)
    raise CloakroomError("unavailable", "the people changed during every attempt to read them", 503)


def read_current(db: str, people: Sequence[UUID], fields: Sequence[str], partly: bool = False) -> dict[UUID, Fields]:
    """Read people as every commit and the open transaction have changed them."""
    found, pending = with_drafts(db, fields, people, lambda _: read(people, fields, partly))
    found.update({person: {**found[person], **values} for person, values in pending.items() if person in found})
    return found
