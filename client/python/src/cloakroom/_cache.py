"""Keeps answers as JSON text. Times alone decide whether one is valid: client/DESIGN.md has the argument."""

import json
import math
import threading
import time
from array import array
from collections import OrderedDict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from ._options import check_at_least
from ._stream import Event, Moment
from ._types import Fields

_BUCKETS = 1 << 14
_ENTRY_BYTES = 500  # beside the texts, which are ASCII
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


class _Entry(NamedTuple):
    text: str
    begun: float
    bytes: int
    bucket: int


class Cache:
    def __init__(self, options: CacheOptions) -> None:
        self.options = options
        self._lock = threading.RLock()
        self._entries: OrderedDict[tuple[str, str], _Entry] = OrderedDict()  # oldest first
        self._last_event = array("d", [-math.inf]) * _BUCKETS
        self._last_reset = -math.inf
        self._hold = 0.0  # how long after an event another node may still serve the old value
        self._known = _NEVER
        self._hits = self._misses = self._bytes = 0

    def stats(self) -> CacheStats:
        with self._lock:
            return CacheStats(self._hits, self._misses, self._bytes, self._live())

    def get(self, ids: Sequence[str], query: str) -> dict[str, Fields]:
        """Return the people whose answers are valid, as new objects."""
        with self._lock:
            get = self._entries.get
            entries = {id: entry for id in ids if (entry := get((id, query)))} if self._live() else {}
            since, events, hold = self._valid_since(), self._last_event, self._hold
            texts = {
                id: text for id, (text, begun, _, bucket) in entries.items() if since < begun > events[bucket] + hold
            }
            self._hits += len(texts)
            self._misses += len(ids) - len(texts)
        return dict(zip(texts, json.loads(f"[{','.join(texts.values())}]"), strict=True))

    def keep(self, people: Mapping[str, Fields], query: str, begun: float) -> None:
        """Store the answers of a read that began at `begun`."""
        with self._lock:
            for id, fields in people.items() if self._live() and begun > self._valid_since() else ():
                key, text, bucket = (id, query), json.dumps(fields), _bucket(id)
                size = _ENTRY_BYTES + len(id) + len(query) + len(text)
                if begun > self._last_event[bucket] + self._hold and size <= self.options.max_bytes:
                    self._delete(key)
                    self._entries[key] = _Entry(text, begun, size, bucket)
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
                key, entry = next(iter(self._entries.items()))
                if entry.begun > oldest and self._bytes <= self.options.max_bytes:
                    break
                self._delete(key)

    def _live(self) -> bool:
        return max(time.monotonic() - self._known.monotonic, time.time() - self._known.wall) < self.options.silence

    def _valid_since(self) -> float:
        """Return the time after which a read must have begun. An event for its person makes that later."""
        return max(self._last_reset + self._hold, time.monotonic() - self.options.max_age)

    def _delete(self, key: tuple[str, str]) -> None:
        if entry := self._entries.pop(key, None):
            self._bytes -= entry.bytes


def _bucket(id: str) -> int:
    return int(id[:4], 16) % _BUCKETS
