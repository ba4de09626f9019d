"""The connections, cache and thread of one client in one process."""

from collections.abc import Iterable

from ._addresses import Addresses
from ._cache import Cache, CacheOptions
from ._call import Answer, Call
from ._cluster import Cluster, Limits
from ._errors import CloakroomError, OnError, hides_variables
from ._follower import Follower
from ._resolver import Fetched, Query, fetch
from ._writes import Writes


class Session:
    """Two processes must never share one: they would read each other's answers, and miss each other's events."""

    def __init__(self, addresses: Addresses, limits: Limits, cache: CacheOptions | None, on_error: OnError) -> None:
        self._cluster = Cluster(addresses, limits)
        self.writes = Writes()
        self.cache = Cache(cache) if cache else None
        self._follower = Follower(addresses, self.cache, on_error) if self.cache else None

    @hides_variables
    def send(self, call: Call, changes: str | None = None) -> Answer:
        """Send the call. Drop the id `changes` from the cache, even if the call fails."""
        try:
            return self.writes.send(call, self._cluster.send) if call.reads else self._cluster.send(call)
        finally:
            if self.cache and changes:
                self.cache.forget(changes)

    def store(self, call: Call, changes: str | None = None) -> Answer:
        """Send a write of values, and remember it for later reads."""
        try:
            answer = self.send(call, changes)
        except CloakroomError as error:
            if changes and error.outcome_unknown:
                self.writes.add(changes.lower(), None)
            raise
        if answer.index:
            self.writes.add(answer.body["id"], answer.index)
        return answer

    def fetch(self, ids: Iterable[str | None], query: Query) -> Fetched:
        if self._follower:
            self._follower.start()  # only now, so that a server can create the client and fork without a thread
        return fetch(self.send, self.cache, ids, query)

    def close(self) -> None:
        if self._follower:
            self._follower.close()
        self._cluster.close()
