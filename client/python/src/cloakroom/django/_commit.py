"""Makes writes to Cloakroom commit with the database's transaction: records them in it, and finishes them after it."""

import threading
import time
from collections.abc import Collection, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import groupby
from uuid import UUID
from weakref import WeakValueDictionary

from django.db import connections, models, transaction
from django.utils import timezone

from .. import CloakroomError, Fields
from .._errors import hides_variables, is_outage
from . import _connection
from ._actor import actor_from, current_actor
from ._connection import batched, check_answered, check_may_write, client, deposit_all, grant, read
from ._pending import (
    CLAIM,
    ERASE,
    LOST,
    MOVED_OUT,
    NO_ROW,
    REMOVED,
    UPDATE,
    PendingWrite,
    any_rows,
    log,
    log_spared,
    next_try,
    with_rows,
)

WRITES = UPDATE, CLAIM, ERASE

_RETRIES_PER_COMMIT = 100
_THREADS = 16  # one request changes or erases one person
_NEVER = timedelta(days=36500)  # release 0.5.0 would retry any row that is due
_NEEDS = {UPDATE: ["update"], CLAIM: ["deposit"], ERASE: ["schedule-erase", "erase"]}  # one of these actions

# The node refuses a write only after the commit. So that a budget still stops a script, this process then refuses
# further writes of that principal and action for a few seconds. The values are the end of that time, and the node's
# message.
_over_budget: dict[tuple[str, str], tuple[float, str]] = {}


@dataclass(frozen=True, repr=False)
class KnownDraft:
    """What an open transaction knows about its draft, so that it need not read it again."""

    id: UUID
    values: Fields
    version: str | None  # of the person
    creates: bool = False  # the person has expired; only the process that has assigned the values may create them again


_known: "WeakValueDictionary[UUID | None, KnownDraft]" = WeakValueDictionary()


def principal() -> str:
    """Return the name of the token's principal, or "" if the node is of 0.12.0."""
    granted = grant()
    return granted.principal if granted else ""


def check_granted(action: str, fields: Collection[str] = ()) -> None:
    """Raise before the commit if the grant shows that the node would refuse the write."""
    if not _refusal(action, fields):
        return
    _connection.forget_grant()  # it may just have been widened
    if refusal := _refusal(action, fields):
        raise CloakroomError("denied", refusal, 403)


def _refusal(action: str, fields: Collection[str]) -> str | None:
    if not (granted := grant()):
        return None
    remedy = "Use another token, or widen the grant with `cloakroom principals update`."
    if granted.actions.isdisjoint(_NEEDS[action]):
        return f"The grant of {granted.principal} lacks the action {_NEEDS[action][0]}. {remedy}"
    if lacking := ", ".join(sorted({*fields} - granted.fields)):
        return f"The grant of {granted.principal} or the schema lacks the field {lacking}. {remedy}"
    if granted.requires_actor and not client()._current_actor():
        return f"The grant of {granted.principal} requires an actor. Use ActorMiddleware, or as_actor in a job."
    return None


def add(
    db: str,
    people: Sequence[UUID],
    action: str,
    drafts: Mapping[str, UUID | None] | None = None,
    known: KnownDraft | None = None,
) -> None:
    """Record a write in the open transaction. It replaces an earlier one of the same field, whoever has made that."""
    check_may_write(db)
    check_granted(action, drafts or ())
    writer = principal()
    if time.monotonic() < (refusal := _over_budget.get((writer, action), (0, "")))[0]:
        raise CloakroomError("budget", refusal[1], 429)
    actor = client()._current_actor() or ""
    due = next_try()
    fields = (drafts or {"": None}).items()
    with_key = connections[db].features.supports_update_conflicts_with_target
    PendingWrite.objects.using(db).bulk_create(
        (PendingWrite(None, person, action, f, d, due, writer, actor) for person in people for f, d in fields),
        update_conflicts=True,
        update_fields=["draft", "retry_at", "principal", "actor"],
        unique_fields=["person", "action", "field"] if with_key else None,
    )
    vars(connections[db]).setdefault("cloakroom_writes", set()).update((person, due) for person in people)
    if known:
        _known[known.id] = known
    transaction.on_commit(lambda _=known: _after_commit(db), db, robust=True)  # the values end with the transaction


@hides_variables
def renew_drafts(db: str) -> None:
    """Give the pending drafts seven more days, because a legal hold can last longer."""
    rows = PendingWrite.objects.using(db).filter(action=UPDATE).exclude(draft=None)
    for draft in set(rows.values_list("draft", flat=True)):
        with transaction.atomic(db):
            fields = list(rows.filter(draft=draft).select_for_update().values_list("field", flat=True))
            if fields and (values := read([draft], fields).get(draft)):
                deposit_all([values], id=str(draft))


def finish_all(db: str, rows: "models.QuerySet[PendingWrite]") -> None:
    """Finish these writes with this process's token. The caller has made sure that it may."""
    rows = rows.using(db).order_by("pk")
    for people in batched(dict.fromkeys(rows.values_list("person", flat=True)), 1000):
        if not _finish(db, rows.filter(person__in=people)):
            return


def finish_for_migration(db: str) -> "models.QuerySet[PendingWrite]":
    """Finish the token's updates, and the claims of an earlier run. Return those that remain.

    Erasures are left out, because they need the tables as the models describe them.
    """
    rows = PendingWrite.objects.using(db).filter(action__in=(UPDATE, CLAIM))
    if not rows.exists():
        return rows
    finish_all(db, rows.filter(_is_own() | models.Q(action=CLAIM, principal="")))
    return rows.filter(principal__in=(principal(), ""))


def _is_own() -> models.Q:
    return models.Q(principal=principal()) & ~models.Q(principal="")


def _after_commit(db: str) -> None:
    """The first callback of a transaction finishes all its writes, and some earlier ones of the same principal."""
    if connections[db].in_atomic_block:  # a TestCase has run the callback, and will roll back
        return
    writes: set[tuple[UUID, datetime]] = vars(connections[db]).pop("cloakroom_writes", set())
    if not writes:
        return
    try:
        is_own = _is_own()
    except CloakroomError as error:
        log.error("cloakroom: the writes of this transaction will be tried again: %s", error)
        return
    rows = PendingWrite.objects.using(db).filter(action__in=WRITES)
    with actor_from(lambda: None):  # each write has its own
        for some in batched(sorted(writes), 1000):
            people, times = zip(*some, strict=True)
            is_new = models.Q(principal="", retry_at__in=times)  # only its time tells whose write that is
            if not _finish(db, rows.filter(is_own | is_new, person__in=people), all_own=True):
                return
        if any_rows(db, WRITES):
            due = rows.filter(is_own, retry_at__lte=timezone.now())
            _finish(db, due.order_by("retry_at")[:_RETRIES_PER_COMMIT], all_own=True)


@hides_variables
def _finish(db: str, rows: "models.QuerySet[PendingWrite]", all_own: bool = False) -> bool:
    """Carry out these writes, and keep those that fail. Return False if the cluster is down.

    A 403 ends a write only if the token is that of its principal. Another token's says nothing about the write.
    """
    check_may_write(db)
    writer = principal()
    caller = current_actor()
    context = copy_context()
    away = threading.Event()

    def attempt(group: list[PendingWrite]) -> bool:
        if away.is_set():
            return False
        first = group[0]
        action = first.action
        try:
            with actor_from(lambda: first.actor or caller):
                _CALLS[action](group)
        except CloakroomError as error:
            is_own = all_own or (writer != "" and first.principal == writer)
            if error.status == 403 and error.code != "bad-answer" and is_own:
                log.error("cloakroom: the %s of %s is refused for good: %s", action, first.person, error)
                _refuse(group)
                return True
            log.error("cloakroom: the %s of %s will be tried again: %s", action, first.person, error)
            if is_outage(error):
                away.set()
            elif error.code == "budget":
                _over_budget[writer, action] = time.monotonic() + 5, error.message
            return False
        return True

    def attempt_in_context(group: list[PendingWrite]) -> bool:
        return context.copy().run(attempt, group)

    pending = PendingWrite.objects.using(db)
    with transaction.atomic(db), ThreadPoolExecutor(_THREADS) as pool:
        if not connections[db].features.has_select_for_update:
            pending.filter(pk=0).delete()  # takes SQLite's lock for writing
        locked = _spare_those_with_rows(db, list(rows.select_for_update(skip_locked=True)))
        done: list[PendingWrite] = []
        failed: list[PendingWrite] = []
        for groups in [_groups(locked, action) for action in _CALLS]:
            results = (pool.map if len(groups) > 1 else map)(attempt_in_context, groups)
            for group, is_done in zip(groups, results, strict=True):
                for row in group:
                    if row.action in (LOST, NO_ROW):
                        _keep_as_record(db, row)
                    else:
                        (done if is_done else failed).append(row)
        pending.filter(pk__in=[row.pk for row in done]).delete()
        pending.filter(pk__in=[row.pk for row in failed]).update(retry_at=next_try())
        _end_updates(db, [row.person for row in done if row.action == ERASE], writer)
    return not away.is_set()


def _groups(rows: Iterable[PendingWrite], action: str) -> list[list[PendingWrite]]:
    """Return the rows of an action, in lists that one call can finish."""
    groups: dict[object, list[PendingWrite]] = {}
    for row in rows:
        if row.action == action:
            person = None if action == CLAIM else row.person
            groups.setdefault((person, row.principal, row.actor), []).append(row)
    return list(groups.values())


def _spare_those_with_rows(db: str, rows: list[PendingWrite]) -> list[PendingWrite]:
    """Drop the erasures of the people whose row SQL has restored or copied. Return the other writes."""
    people = [row.person for row in rows if row.action == ERASE]
    if not people:
        return rows
    spared = {person for where in (db, *_connection.other_databases(db)) for person in with_rows(where, people)}
    for person in spared:
        log_spared(person)
    PendingWrite.objects.using(db).filter(person__in=spared, action=ERASE).delete()
    return [row for row in rows if row.action != ERASE or row.person not in spared]


def _refuse(rows: Iterable[PendingWrite]) -> None:
    for row in rows:
        row.action = NO_ROW if row.action == ERASE else LOST
        row.draft = None
        row.refused = True


def _keep_as_record(db: str, row: PendingWrite) -> None:
    """Keep a write that has ended without success, for cloakroom_sync to report."""
    PendingWrite.objects.using(db).filter(person=row.person, action=row.action, field=row.field).delete()
    row.retry_at += _NEVER
    row.save()


def _end_updates(db: str, erased: Sequence[UUID], writer: str) -> None:
    """Give up the updates that wait for other principals, so that nothing renews the drafts of erased people."""
    rows = PendingWrite.objects.using(db).filter(person__in=erased, action=UPDATE).exclude(principal=writer)
    for row in rows.select_for_update(skip_locked=True):
        row.action = LOST
        row.draft = None
        _keep_as_record(db, row)


def _update(rows: Sequence[PendingWrite]) -> None:
    """Give a person their pending values. Set the action of a row to LOST if that is not possible."""
    person, version = rows[0].person, None
    for draft, some in groupby(sorted(rows, key=lambda row: str(row.draft)), lambda row: row.draft):
        its = list(some)
        if known := _known.get(draft):
            try:
                version = _write(its, known.values, version or known.version, known.creates)
                continue
            except CloakroomError as error:
                if error.code != "version":
                    raise
        names = [row.field for row in its]
        values = _read_draft(draft, names) if draft else dict.fromkeys(names)
        for row in its:
            row.action = UPDATE if row.field in values else LOST
        if kept := [row for row in its if row.action == UPDATE]:
            version = _write(kept, values, (_connection.get(person, names) or {}).get("version"))


def _read_draft(draft: UUID, names: Sequence[str]) -> Fields:
    try:
        return read([draft], names).get(draft, {})
    except CloakroomError as error:
        if error.status != 403:
            raise
        check_granted(UPDATE, names)
        # The write is not refused, and a process of the same principal with another purpose may read the draft.
        raise CloakroomError(error.code, error.message) from None


def _write(rows: Sequence[PendingWrite], values: Fields, version: str | None, creates: bool = False) -> str | None:
    person, draft, names = rows[0].person, rows[0].draft, [row.field for row in rows]
    try:
        if creates:
            return _connection.create(person, {name: values[name] for name in names}, draft)
        return _connection.patch(person, {name: values[name] for name in names}, version, draft)
    except CloakroomError as error:
        if error.code not in ("erased", "not-found", "value-taken", "schema"):
            raise
        log.error("cloakroom: the update of %s has failed for good: %s", person, error)
    _connection.clear(draft, names)
    for row in rows:
        row.action, row.draft = LOST, None
    return None


def _claim(rows: Iterable[PendingWrite]) -> None:
    result = client().claim_all(row.person for row in rows)
    for person in result.missing:
        log.error("cloakroom: %s has a row, but has expired, or is or will be erased: run cloakroom_sync", person)
    for person in result.value_taken:
        log.error("cloakroom: %s has a row, but another sign-up has taken over a unique value", person)
    check_answered(result.unavailable)


def _erase(rows: Sequence[PendingWrite]) -> None:
    try:
        _erase_or_schedule(rows[0].person)
    except CloakroomError as error:
        if error.code != "not-found":
            raise
        rows[0].action = NO_ROW  # the person may be in a domain that the grant lacks


def _erase_or_schedule(person: UUID) -> None:
    """Erase a person at once, or with a delay if the token allows only that."""
    granted = grant()
    if not granted or "erase" in granted.actions:
        try:
            client().erase(person)
            return
        except CloakroomError as error:
            if error.code != "denied":
                raise
    client().schedule_erasure(person)


def _erase_values(rows: Sequence[PendingWrite]) -> None:
    try:
        client().update(rows[0].person, dict.fromkeys(row.field for row in rows))
    except CloakroomError as error:
        if error.code not in ("erased", "not-found", "schema"):
            raise


# In this order: an update may give a person the value that a claim would miss, and an erasure ends everything.
_CALLS = {UPDATE: _update, MOVED_OUT: _erase_values, REMOVED: _erase_values, CLAIM: _claim, ERASE: _erase}
