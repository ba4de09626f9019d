"""Reads the people of a query together, and keeps their values for the instances that were loaded before a write."""

from collections.abc import Collection
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context
from typing import Any
from uuid import UUID
from weakref import WeakValueDictionary

from django.core.exceptions import SynchronousOnlyOperation
from django.db import connections
from django.db.models.query import ModelIterable, QuerySet

from .. import CloakroomError, Fields
from .._errors import hides_variables
from ._order import take_values
from ._pending import read_current
from ._stack import callers
from .fields import personal_fields, stored_names

_SIZE = 1000


class Snapshot:
    """A person's values at their first use. Until then, all instances that one thread loads share one snapshot."""

    def __init__(self, person: UUID) -> None:
        self.person = person
        self.taken = False
        self.deleted = False  # the row was deleted before the values were read
        self.values: Fields | None = None  # None if the person cannot be read

    def take(self, values: Fields | None) -> None:
        if not self.taken:
            self.values, self.taken = values, True


def _newest_snapshots(db: str, model: Any) -> "WeakValueDictionary[int, Snapshot]":
    table = model._meta.get_field("pseudonym").model
    return vars(connections[db]).setdefault("cloakroom_snapshots", {}).setdefault(table, WeakValueDictionary())


@hides_variables
def keep_values(db: str, model: type, person: UUID) -> None:
    """Give the current values to the instances that have not read theirs yet. Call it before a write."""
    if (snapshot := _newest_snapshots(db, model).get(person.int)) and not snapshot.taken:
        try:
            snapshot.take(read_current(db, [person], stored_names(model), partly=True).get(person))
        except CloakroomError as error:
            if error.code != "denied":  # a masked grant can write, and its instances can read nothing
                raise


class Batch:
    """The people in consecutive rows of one query. The first access to a value reads them all."""

    def __init__(self, db: str, model: type, query: object = None, deferred: Collection[str] = ()) -> None:
        self.db, self.model = db, model
        self.query = query  # keeps its id from being reused
        self.deferred = deferred  # the attributes that only() or defer() has left out
        self.all_deferred = len(deferred) == len(personal_fields(model))
        self.known: dict[UUID, Fields] = {}  # what the query read while it sorted
        self.snapshots: list[Snapshot] = []
        self.failed = False
        self._connection = connections[db]
        self._shared = {} if self.all_deferred else _newest_snapshots(db, model)

    def add(self, person: UUID) -> Snapshot:
        snapshot = self._shared.get(person.int)
        if not snapshot or snapshot.taken:
            snapshot = self._shared[person.int] = Snapshot(person)
        if self.known and person in self.known:
            snapshot.take(self.known[person])
        self.snapshots.append(snapshot)
        return snapshot

    @hides_variables
    def read(self) -> None:
        try:
            self._read()
        except SynchronousOnlyOperation:  # the pending writes are in the database, which an event loop may not ask
            with ThreadPoolExecutor(1) as thread:
                thread.submit(copy_context().run, self._read_in_thread).result()

    def _read_in_thread(self) -> None:
        """Borrow the query's connection, which is open already and sees its own transaction."""
        connections[self.db] = connection = self._connection
        was_closed = connection.connection is None
        connection.inc_thread_sharing()
        try:
            self._read()
        finally:
            if was_closed:
                connection.close()
            connection.dec_thread_sharing()

    def _read(self) -> None:
        unread = [snapshot for snapshot in self.snapshots if not snapshot.taken]
        found = read_current(self.db, [snapshot.person for snapshot in unread], stored_names(self.model), partly=True)
        if gone := {snapshot.person for snapshot in unread if snapshot.person not in found}:
            rows = QuerySet(self.model, using=self.db).filter(pseudonym__in=gone).order_by()
            gone.difference_update(rows.values_list("pseudonym", flat=True))
        for snapshot in unread:
            snapshot.deleted = snapshot.person in gone
            snapshot.take(found.get(snapshot.person))


_newest: "WeakValueDictionary[int, Batch]" = WeakValueDictionary()


def batch_of(db: str, model: type, query: object) -> Batch:
    """Return the batch for the next row of a query. Any object that all its rows share can stand for the query."""
    last = _newest.get(id(query))
    if last and len(last.snapshots) < _SIZE:
        return last
    rows = next((one for one in callers("__iter__") if isinstance(one, ModelIterable)), None)
    paths, defers = rows.queryset.query.deferred_loading if rows else ((), True)
    named = {path.rpartition("__")[2] for path in paths}
    deferred = [field.name for field in personal_fields(model) if named and (field.name in named) == defers]
    batch = _newest[id(query)] = Batch(db, model, query, deferred)
    batch.known = last.known if last else take_values(db, model)
    return batch
