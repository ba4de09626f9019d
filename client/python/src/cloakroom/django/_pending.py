"""Makes writes to Cloakroom commit with the database's transaction, through an outbox table.

A new person is provisional until the commit. Changed values wait in a draft, which is a provisional person too. So
the node has validated them before the commit, the table holds no value, and another process can finish after a crash.
"""

import logging
import threading
from collections.abc import Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta
from uuid import UUID

from django.db import connections, models, transaction
from django.utils import timezone

from .. import CloakroomError, Fields
from .._errors import is_outage
from ._connection import batched, check_answered, client, read

UPDATE, CLAIM, ERASE = "update", "claim", "erase"
MOVED_OUT = "moved"  # becomes an update without a draft when an operator says so

_RETRY = timedelta(minutes=5)
_RETRIES_PER_COMMIT = 100
_THREADS = 16  # one request changes or erases one person
log = logging.getLogger("cloakroom")


def next_try() -> datetime:
    return timezone.now() + _RETRY


class PendingWrite(models.Model):
    """What Cloakroom must still do for a person. An update without a draft erases the field."""

    person = models.UUIDField()
    action = models.CharField(max_length=6)
    field = models.CharField(max_length=255, default="")
    draft = models.UUIDField(null=True, db_index=True)
    retry_at = models.DateTimeField(default=next_try, db_index=True)

    class Meta:
        default_permissions = ()
        unique_together = (("person", "action", "field"),)


def add(db: str, person: UUID, action: str, drafts: Mapping[str, UUID | None] | None = None) -> None:
    """Record a write in the open transaction. It replaces an earlier one of the same field."""
    drafts = drafts or {"": None}
    rows = PendingWrite.objects.using(db)
    rows.filter(person=person, action=action, field__in=drafts).delete()
    rows.bulk_create(PendingWrite(person=person, action=action, field=f, draft=draft) for f, draft in drafts.items())
    vars(connections[db]).setdefault("cloakroom_people", set()).add(person)
    transaction.on_commit(lambda: _after_commit(db), db, robust=True)


def uncommitted(db: str) -> bool:
    """Report whether the open transaction may have writes, which its own reads must see."""
    return bool(connections[db].run_on_commit)


def drafts(db: str, fields: Sequence[str], ids: Sequence[UUID]) -> dict[tuple[UUID, str], UUID | None]:
    """Return the drafts by person and field, for the ids of people or of drafts."""
    if not uncommitted(db):
        return {}
    rows = PendingWrite.objects.using(db).filter(action=UPDATE, field__in=fields)
    rows = rows.filter(models.Q(person__in=ids) | models.Q(draft__in=ids))
    return {(person, field): draft for person, field, draft in rows.values_list("person", "field", "draft")}


def read_current(db: str, people: Sequence[UUID], fields: Sequence[str]) -> dict[UUID, Fields]:
    """Read people as the open transaction has changed them."""
    changed = drafts(db, fields, people)
    found = read([*people, *filter(None, changed.values())], fields)
    for (person, field), draft in changed.items():
        if person in found and (draft is None or field in found.get(draft, ())):
            found[person] = {**found[person], field: draft and found[draft][field]}
    return found


def finish_all(db: str) -> None:
    rows = PendingWrite.objects.using(db).exclude(action=MOVED_OUT).order_by("pk")
    for people in batched(dict.fromkeys(rows.values_list("person", flat=True)), 1000):
        if not _finish(db, rows.filter(person__in=people)):
            return


def _after_commit(db: str) -> None:
    """The first callback of a transaction finishes all its writes."""
    if connections[db].in_atomic_block:  # a TestCase has run the callback, and will roll back
        return
    people = vars(connections[db]).pop("cloakroom_people", ())
    rows = PendingWrite.objects.using(db).exclude(action=MOVED_OUT)
    if people and all(_finish(db, rows.filter(person__in=some)) for some in batched(people, 1000)):
        _finish(db, rows.filter(retry_at__lte=timezone.now()).order_by("retry_at")[:_RETRIES_PER_COMMIT])


def _finish(db: str, rows: "models.QuerySet[PendingWrite]") -> bool:
    """Carry out these writes, and keep those that fail. Return False if the cluster is away."""
    away = threading.Event()

    def attempt(group: list[PendingWrite]) -> bool:
        if away.is_set():
            return False
        try:
            {UPDATE: _update, CLAIM: _claim, ERASE: _erase}[group[0].action](group)
        except CloakroomError as error:
            log.error("cloakroom: the %s of %s will be tried again: %s", group[0].action, group[0].person, error)
            if is_outage(error):
                away.set()
            return False
        return True

    # An update may give a person the value that a claim would miss, and an erasure ends everything.
    actions: dict[str, dict[UUID | None, list[PendingWrite]]] = {UPDATE: {}, CLAIM: {}, ERASE: {}}
    keys: dict[bool, list[int]] = {True: [], False: []}
    with transaction.atomic(db), ThreadPoolExecutor(_THREADS) as pool:
        for row in rows.select_for_update(skip_locked=True):
            actions[row.action].setdefault(None if row.action == CLAIM else row.person, []).append(row)
        for groups in (list(action.values()) for action in actions.values()):
            for group, done in zip(groups, (pool.map if len(groups) > 1 else map)(attempt, groups), strict=True):
                keys[done] += [row.pk for row in group]
        PendingWrite.objects.using(db).filter(pk__in=keys[True]).delete()
        PendingWrite.objects.using(db).filter(pk__in=keys[False]).update(retry_at=next_try())
    return not away.is_set()


def _update(rows: Sequence[PendingWrite]) -> None:
    person = rows[0].person
    found = read({row.draft for row in rows if row.draft}, [row.field for row in rows])
    kept = [row for row in rows if not row.draft or row.field in found.get(row.draft, ())]
    if lost := [row.field for row in rows if row not in kept]:
        log.error("cloakroom: %s may still have the old %s: the new value has expired or was taken", person, lost)
    try:
        if kept:
            client().update(person, {row.field: row.draft and found[row.draft][row.field] for row in kept})
    except CloakroomError as error:
        if error.code not in ("erased", "not-found", "value-taken", "schema"):
            raise
        log.error("cloakroom: the update of %s has failed for good: %s", person, error)
    for draft in found:
        client().update(draft, {row.field: None for row in rows if row.draft == draft})


def _claim(rows: Iterable[PendingWrite]) -> None:
    result = client().claim_all(row.person for row in rows)
    for person in result.missing:
        log.error("cloakroom: %s has a row, but has expired or was erased", person)
    for person in result.value_taken:
        log.error("cloakroom: %s has a row, but another sign-up has taken over a unique value", person)
    check_answered(result.unavailable)


def _erase(rows: Sequence[PendingWrite]) -> None:
    try:
        _erase_or_schedule(rows[0].person)
    except CloakroomError as error:
        if error.code != "not-found":
            raise


def _erase_or_schedule(person: UUID) -> None:
    """Erase a person at once, or with a delay if the token allows only that."""
    try:
        client().erase(person)
    except CloakroomError as error:
        if error.code != "denied":
            raise
        client().schedule_erasure(person)
