"""Reads the people of a query together."""

from uuid import UUID
from weakref import WeakValueDictionary

from .. import Fields
from ._order import take_values
from ._pending import read_current
from .fields import personal_fields

_SIZE = 1000


class Batch:
    """The people in consecutive rows of one query. The first access to a value reads them all."""

    def __init__(self, query: object = None, known: dict[UUID, Fields] | None = None) -> None:
        self.query = query  # keeps its id from being reused
        self.known = known or {}  # what the query read while it sorted
        self.people: list[UUID] = []
        self.failed = False
        self._values: dict[UUID, Fields | None] = {}

    def get(self, db: str, model: type, person: UUID) -> Fields | None:
        if person not in self.known and person not in self._values:
            unread = [person, *(one for one in self.people if one not in self.known and one not in self._values)]
            found = read_current(db, unread, [field.cloakroom_field for field in personal_fields(model)])
            self._values.update({one: found.get(one) for one in unread})
        return self._values.get(person, self.known.get(person))


_newest: "WeakValueDictionary[int, Batch]" = WeakValueDictionary()


def join(db: str, model: type, query: object, person: UUID) -> Batch:
    """Add a person to the newest batch of a query. Any object that all its rows share can stand for the query."""
    batch = _newest.get(id(query))
    if not batch or len(batch.people) == _SIZE:
        batch = _newest[id(query)] = Batch(query, batch.known if batch else take_values(db, model))
    batch.people.append(person)
    return batch
