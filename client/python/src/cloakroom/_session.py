"""The connections, cache and thread of one client in one process."""

import os
import threading
import weakref
from collections.abc import Callable, Iterable

from ._cache import Cache, CacheOptions
from ._call import Answer, Call
from ._cluster import Cluster, Limits
from ._errors import OnError
from ._follower import Follower
from ._node import Node
from ._resolver import Fetched, Query, fetch


class Session:
    """Starts over after a fork. Two processes on one connection would read each other's answers."""

    def __init__(
        self, make_nodes: Callable[[], list[Node]], limits: Limits, cache: CacheOptions | None, on_error: OnError
    ) -> None:
        self._make_nodes = make_nodes
        self._limits = limits
        self._cache_options = cache
        self._on_error = on_error
        self.start_over()
        _open_sessions.add(self)

    def start_over(self) -> None:
        self._lock = threading.Lock()
        self._nodes = self._make_nodes()
        self._cluster = Cluster(self._nodes, self._limits)
        self._follower: Follower | None = None
        self.cache = Cache(self._cache_options) if self._cache_options else None

    def send(self, call: Call, changes: str | None = None) -> Answer:
        """Send the call. Drop the id `changes` from the cache, even if the call fails."""
        try:
            return self._cluster.send(call)
        finally:
            if self.cache and changes:
                self.cache.forget(changes)

    def fetch(self, ids: Iterable[object], query: Query) -> Fetched:
        # The thread starts with the first read, so a server can create the client and then fork safely.
        with self._lock:
            if self.cache and not self._follower and self in _open_sessions:
                self._follower = Follower(self._nodes, self.cache, self._on_error)
        return fetch(self._cluster, self.cache, ids, query)

    def close(self) -> None:
        with self._lock:
            _open_sessions.discard(self)
            if self._follower:
                self._follower.close()
        self._cluster.close()


_open_sessions: weakref.WeakSet[Session] = weakref.WeakSet()


def _after_fork() -> None:
    for session in _open_sessions:
        session.start_over()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
