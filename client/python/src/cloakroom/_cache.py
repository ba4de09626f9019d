"""Keeps answers as JSON text. Times alone decide whether one is valid: client/DESIGN.md has the argument."""

import math
import threading
import time
from array import array
from collections import OrderedDict
from collections.abc import Mapping
from dataclasses import dataclass
from typing import NamedTuple

from ._options import check_at_least
from ._stream import Event, Moment

_BUCKETS = 1 << 14
_ENTRY_BYTES = 400  # beside the texts, which are ASCII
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


class Cache:
    def __init__(self, options: CacheOptions) -> None:
        self.options = options
        self._lock = threading.RLock()
        self._entries: OrderedDict[str, _Entry] = OrderedDict()  # oldest first
        self._last_event = array("d", [-math.inf]) * _BUCKETS
        self._last_reset = -math.inf
        self._hold = 0.0  # how long after an event another node may still serve the old value
        self._known = _NEVER
        self._hits = self._misses = self._bytes = 0

    def stats(self) -> CacheStats:
        with self._lock:
            return CacheStats(self._hits, self._misses, self._bytes, self._live())

    def get(self, id: str, query: str) -> str | None:
        with self._lock:
            entry = self._entries.get(id + query)
            if entry and self._valid(id, entry.begun):
                self._hits += 1
                return entry.text
            self._misses += 1
            return None

    def keep(self, texts: Mapping[str, str], query: str, begun: float) -> None:
        """Store the answers of a read that began at `begun`."""
        with self._lock:
            for id, text in texts.items():
                key = id + query
                size = _ENTRY_BYTES + len(key) + len(text)
                if self._valid(id, begun) and size <= self.options.max_bytes:
                    self._delete(key)
                    self._entries[key] = _Entry(text, begun, size)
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

    def _valid(self, id: str, begun: float) -> bool:
        settled = max(self._last_reset, self._last_event[_bucket(id)]) + self._hold
        return self._live() and begun > settled and time.monotonic() - begun < self.options.max_age

    def _delete(self, key: str) -> None:
        if entry := self._entries.pop(key, None):
            self._bytes -= entry.bytes


def _bucket(id: str) -> int:
    return int(id[:4], 16) % _BUCKETS
