"""Makes writes to Cloakroom commit with the database's transaction, through an outbox table.

A new person is provisional until the commit. Changed values wait in a draft, which is a provisional person too. So
the node has validated them before the commit, the table holds no value, and another process can finish after a crash.
Until a write is finished, every reader takes the value from its draft.
"""

import logging
import threading
import time
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta
from typing import Any, TypeVar
from uuid import UUID

from django.apps import apps
from django.db import connections, models, router, transaction
from django.utils import timezone

from .. import CloakroomError, Fields
from .._errors import hides_variables, is_outage
from ._connection import batched, check_answered, check_may_write, client, deposit_all, read

UPDATE, CLAIM, ERASE = "update", "claim", "erase"
MOVED_OUT = "moved"  # becomes an update without a draft when an operator says so

_RETRY = timedelta(minutes=5)
_RETRIES_PER_COMMIT = 100
_THREADS = 16  # one request changes or erases one person
_MAX_READS = 20
_T = TypeVar("_T")
log = logging.getLogger("cloakroom")

Drafts = dict[tuple[UUID, str], UUID | None]
"""The draft for a person and a field. None clears the field."""

# The node refuses a write only after the commit. So that a budget still stops a script, this process then refuses
# further writes of that action for a few seconds. The values are the end of that time, and the node's message.
_over_budget: dict[str, tuple[float, str]] = {}
_awaited: set[UUID | None] = set()  # the empty drafts whose rows have stayed
_only_schedules: set[object] = set()  # the clients that may not erase at once; each refusal is in the audit log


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
    check_may_write(db)
    if time.monotonic() < (refusal := _over_budget.get(action, (0, "")))[0]:
        raise CloakroomError("budget", refusal[1], 429)
    with_key = connections[db].features.supports_update_conflicts_with_target
    PendingWrite.objects.using(db).bulk_create(
        (PendingWrite(person=person, action=action, field=f, draft=d) for f, d in (drafts or {"": None}).items()),
        update_conflicts=True,
        update_fields=["draft", "retry_at"],
        unique_fields=["person", "action", "field"] if with_key else None,
    )
    vars(connections[db]).setdefault("cloakroom_people", set()).add(person)
    transaction.on_commit(lambda: _after_commit(db), db, robust=True)


def cancel_erasure(db: str, person: UUID) -> bool:
    """Drop a person's pending erasure, because they have a row again. Report whether there was one."""
    return PendingWrite.objects.using(db).filter(person=person, action=ERASE).delete()[0] > 0


def tables(db: str | None = None) -> set[Any]:
    """Return the models that have a column of pseudonyms, in one database or in any."""
    from .models import PersonModel  # it imports this module

    found = {m._meta.get_field("pseudonym").model for m in apps.get_models() if issubclass(m, PersonModel)}
    return {table for table in found if not db or router.allow_migrate_model(db, table)}


def with_rows(db: str, people: Collection[Any]) -> set[UUID]:
    """Return those of the people who have a row."""
    if not people:
        return set()
    queries = (models.QuerySet(table, using=db).filter(pseudonym__in=people) for table in tables(db))
    return {person for rows in queries for person in rows.order_by().values_list("pseudonym", flat=True)}


def any_rows(db: str, where: str = f"action = '{UPDATE}'") -> bool:
    """Report whether such a write is pending. Every read asks this, and the ORM would take five times as long."""
    with connections[db].cursor() as cursor:
        cursor.execute(f"SELECT 1 FROM cloakroom_pendingwrite WHERE {where} LIMIT 1")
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
        found = read({row.draft for row in rows if row.draft}, fields)
        if not (empty := [row for row in rows if row.draft and row.field not in found.get(row.draft, ())]):
            values: dict[UUID, Any] = {}
            for row in rows:
                values.setdefault(row.person, {})[row.field] = row.draft and found[row.draft][row.field]
            return answer, values
        _await_finish(db, empty)
        finished.update((row.draft, row.field) for row in empty)
    raise CloakroomError("unavailable", "the people changed during every attempt to read them", 503)


def read_current(db: str, people: Sequence[UUID], fields: Sequence[str]) -> dict[UUID, Fields]:
    """Read people as every commit and the open transaction have changed them."""
    found, pending = with_drafts(db, fields, people, lambda _: read(people, fields))
    found.update({person: {**found[person], **values} for person, values in pending.items() if person in found})
    return found


def _await_finish(db: str, empty: Sequence[PendingWrite]) -> None:
    """Wait until these rows are gone, because a unique value leaves its draft just before it reaches the person.

    A process that dies leaves its rows behind, so each draft is waited for only once, and briefly.
    """
    drafts, end = {row.draft for row in empty} - _awaited, time.monotonic() + 2
    while PendingWrite.objects.using(db).filter(pk__in=[row.pk for row in empty], draft__in=drafts).exists():
        if time.monotonic() > end:
            _awaited.update(drafts)
            return
        time.sleep(0.002)


@hides_variables
def renew_drafts(db: str) -> None:
    """Give the pending drafts seven more days, because a legal hold can last longer."""
    rows = PendingWrite.objects.using(db).exclude(draft=None)
    for draft in set(rows.values_list("draft", flat=True)):
        with transaction.atomic(db):
            fields = list(rows.filter(draft=draft).select_for_update().values_list("field", flat=True))
            if fields and (values := read([draft], fields).get(draft)):
                deposit_all([values], id=str(draft))


def finish_all(db: str, actions: Sequence[str] = (UPDATE, CLAIM)) -> None:
    """Erasures are left out by default, because they need the tables as the models describe them."""
    rows = PendingWrite.objects.using(db).filter(action__in=actions).order_by("pk")
    for people in batched(dict.fromkeys(rows.values_list("person", flat=True)), 1000):
        if not _finish(db, rows.filter(person__in=people)):
            return


def _after_commit(db: str) -> None:
    """The first callback of a transaction finishes all its writes."""
    if connections[db].in_atomic_block:  # a TestCase has run the callback, and will roll back
        return
    people = vars(connections[db]).pop("cloakroom_people", ())
    rows = PendingWrite.objects.using(db).exclude(action=MOVED_OUT)
    done = people and all(_finish(db, rows.filter(person__in=some)) for some in batched(people, 1000))
    if done and any_rows(db, f"action <> '{MOVED_OUT}'"):
        _finish(db, rows.filter(retry_at__lte=timezone.now()).order_by("retry_at")[:_RETRIES_PER_COMMIT])


@hides_variables
def _finish(db: str, rows: "models.QuerySet[PendingWrite]") -> bool:
    """Carry out these writes, and keep those that fail. Return False if the cluster is down."""
    check_may_write(db)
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
            elif error.code == "budget":
                _over_budget[group[0].action] = time.monotonic() + 5, error.message
            return False
        return True

    # An update may give a person the value that a claim would miss, and an erasure ends everything.
    actions: dict[str, dict[UUID | None, list[PendingWrite]]] = {UPDATE: {}, CLAIM: {}, ERASE: {}}
    keys: dict[bool, list[int]] = {True: [], False: []}
    with transaction.atomic(db), ThreadPoolExecutor(_THREADS) as pool:
        if not connections[db].features.has_select_for_update:
            PendingWrite.objects.using(db).filter(pk=0).delete()  # takes SQLite's lock for writing
        for row in rows.select_for_update(skip_locked=True):
            actions[row.action].setdefault(None if row.action == CLAIM else row.person, []).append(row)
        for person in with_rows(db, list(actions[ERASE])):  # SQL has restored their rows
            keys[True] += [row.pk for row in actions[ERASE].pop(person)]
        for groups in (list(action.values()) for action in actions.values()):
            for group, done in zip(groups, (pool.map if len(groups) > 1 else map)(attempt, groups), strict=True):
                keys[done] += [row.pk for row in group]
        PendingWrite.objects.using(db).filter(pk__in=keys[True]).delete()
        if keys[False]:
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
            values = {row.field: row.draft and found[row.draft][row.field] for row in kept}
            client().update(person, values, version=_version(person))
    except CloakroomError as error:
        if error.code not in ("erased", "not-found", "value-taken", "schema"):
            raise
        log.error("cloakroom: the update of %s has failed for good: %s", person, error)
    for draft in found:
        client().update(draft, {row.field: None for row in rows if row.draft == draft})


def _version(person: UUID) -> str | None:
    """With a version, the request of a process that has died cannot overwrite a later write."""
    try:
        found = client().get(person, linearizable=True)
    except CloakroomError as error:
        if error.code != "denied":
            raise
        return None
    return found.version if found else None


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
    if client() not in _only_schedules:
        try:
            client().erase(person)
            return
        except CloakroomError as error:
            if error.code != "denied":
                raise
    client().schedule_erasure(person)
    _only_schedules.add(client())
