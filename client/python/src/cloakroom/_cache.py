"""Keeps answers. Times alone decide whether one is valid: client/DESIGN.md has the argument."""

import json
import math
import sys
import threading
import time
from array import array
from collections import OrderedDict
from collections.abc import Hashable, Mapping, Sequence
from dataclasses import dataclass

from ._options import check_at_least
from ._stream import Event, Moment
from ._types import Fields

_BUCKETS = 1 << 14
_ENTRY_BYTES = 500  # beside the values and the query
_NO_FIELDS: Fields = {}
_NEVER = Moment(-math.inf, -math.inf)


@dataclass(frozen=True)
class CacheOptions:
    """The limits of a cache. Times are in seconds."""

    max_bytes: int = 32 << 20
    max_age: float = 60
    silence: float = 5
    """The longest time for which an erased value can still be served. At least 2."""

    def __post_init__(self) -> None:
        check_at_least(0.001, max_bytes=self.max_bytes, max_age=self.max_age)
        check_at_least(2, silence=self.silence)


@dataclass(frozen=True)
class CacheStats:
    """The state of a cache. Hits and misses count ids."""

    hits: int
    misses: int
    bytes: int
    live: bool
    """The event stream is recent enough for the cache to serve."""


@dataclass(slots=True, eq=False, repr=False)
class _Entry:
    id: str
    query: Hashable
    fields: Fields
    text: str
    """The fields as JSON, if not all are text."""
    begun: float
    bytes: int
    bucket: int


class Cache:
    def __init__(self, options: CacheOptions) -> None:
        self.options = options
        self._lock = threading.RLock()
        self._entries: OrderedDict[_Entry, None] = OrderedDict()  # oldest first
        self._by_query: dict[Hashable, dict[str, _Entry]] = {}
        self._last_event = array("d", [-math.inf]) * _BUCKETS
        self._last_reset = -math.inf
        self._hold = 0.0  # how long after an event another node may still serve the old value
        self._known = _NEVER
        self._hits = self._misses = self._bytes = 0

    def stats(self) -> CacheStats:
        with self._lock:
            return CacheStats(self._hits, self._misses, self._bytes, self._live())

    def get(self, ids: Sequence[str], query: Hashable) -> dict[str, Fields]:
        """Return the people whose answers are valid. Do not change their fields."""
        with self._lock:
            get = (self._by_query.get(query, {}) if self._live() else {}).get
            since, events, hold = self._valid_since(), self._last_event, self._hold
            people = {
                id: json.loads(entry.text) if entry.text else entry.fields
                for id in ids
                if (entry := get(id)) and since < entry.begun > events[entry.bucket] + hold
            }
            self._hits += len(people)
            self._misses += len(ids) - len(people)
        return people

    def keep(self, people: Mapping[str, Fields], query: Hashable, begun: float) -> None:
        """Store the answers of a read that began at `begun`. Do not change their fields afterwards."""
        fixed = _ENTRY_BYTES + 2 * len(repr(query))
        with self._lock:
            for id, fields in people.items() if self._live() and begun > self._valid_since() else ():
                # Text needs no decoding for each hit. Other values stay JSON, whose size is known.
                text = "" if all(type(value) is str for value in fields.values()) else json.dumps(fields)
                size = fixed + (len(text) or sum(map(sys.getsizeof, (fields, *fields, *fields.values()))))
                entry = _Entry(id, query, _NO_FIELDS if text else fields, text, begun, size, _bucket(id))
                if begun > self._last_event[entry.bucket] + self._hold and size <= self.options.max_bytes:
                    if older := self._by_query.get(query, {}).get(id):
                        self._delete(older)
                    self._by_query.setdefault(query, {})[id] = entry
                    self._entries[entry] = None
                    self._bytes += size
            self.trim()

    def forget(self, id: str) -> None:
        with self._lock:
            self._last_event[_bucket(id)] = time.monotonic()

    def apply(self, event: Event) -> None:
        with self._lock:
            self._hold = max(self._hold, 2 * event.lease)
            if event.reset:
                self.reset()
            for id in event.ids:
                self.forget(id)
            self._known = event.known or self._known
            self.trim()

    def reset(self) -> None:
        """Drop everything, and serve nothing until the stream is heard again."""
        with self._lock:
            self._last_reset = time.monotonic()
            self._known = _NEVER
            self.trim()

    def trim(self) -> None:
        with self._lock:
            oldest = time.monotonic() - self.options.max_age if self._live() else math.inf
            while self._entries:
                entry = next(iter(self._entries))
                if entry.begun > oldest and self._bytes <= self.options.max_bytes:
                    break
                self._delete(entry)

    def _live(self) -> bool:
        return max(time.monotonic() - self._known.monotonic, time.time() - self._known.wall) < self.options.silence

    def _valid_since(self) -> float:
        """Return the time after which a read must have begun. An event for its person makes that later."""
        return max(self._last_reset + self._hold, time.monotonic() - self.options.max_age)

    def _delete(self, entry: _Entry) -> None:
        del self._entries[entry], self._by_query[entry.query][entry.id]
        if not self._by_query[entry.query]:
            del self._by_query[entry.query]
        self._bytes -= entry.bytes


def _bucket(id: str) -> int:
    return int(id[:4], 16) % _BUCKETS
