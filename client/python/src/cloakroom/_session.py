"""The connections, cache and thread of one client in one process."""

from collections.abc import Iterable

from ._addresses import Addresses
from ._breaker import not_sent
from ._cache import Cache, CacheOptions
from ._call import Answer, Call
from ._cluster import Cluster, Limits
from ._errors import CloakroomError, OnError, hides_variables
from ._fallback import with_fallback
from ._follower import Follower
from ._resolver import Fetched, Query, fetch
from ._token import Token
from ._writes import Writes


class Session:
    """Two processes must never share one: they would read each other's answers, and miss each other's events."""

    def __init__(
        self, addresses: Addresses, token: Token, limits: Limits, cache: CacheOptions | None, on_error: OnError
    ) -> None:
        self.token = token
        self.limits = limits
        self._cluster = Cluster(addresses, limits)
        self.writes = Writes()
        self.cache = Cache(cache) if cache else None
        self._follower = Follower(addresses, self.cache, token, on_error) if self.cache else None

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

    def fetch(self, ids: Iterable[str | None], query: Query, field: str | None = None) -> Fetched:
        if query.has_fallback:
            with with_fallback():
                return self.fetch(ids, query._replace(has_fallback=False), field)  # the cache's keys lack it
        if not self._follower:
            return fetch(self.send, None, ids, query, field)
        if not self.token.is_fixed and not query.token:
            if isinstance(token := self.token.within(self.limits.read_timeout), CloakroomError):
                return Fetched({}, {}, token)
            query = query._replace(token=token)
        self._follower.start()  # only now, so that a server can create the client and fork without a thread
        return fetch(self.send, self.cache if self.follows(query.token) else None, ids, query, field)

    def for_labels(self, query: Query) -> Query:
        """Return the query of a caller that can show labels."""
        return query if self._cluster.breaker.peek() == "usual" else query._replace(has_fallback=True)

    def fetch_if_hung(self, ids: Iterable[str | None], query: Query) -> Fetched | None:
        """If all nodes hang, return what the cache has. This never blocks."""
        if self._cluster.breaker.peek() != "nothing":
            return None
        token = None if self.token.is_fixed else self.token.at_hand()
        return fetch(_give_up, self.cache if self.follows(token) else None, ids, query._replace(token=token))

    def raise_if_hung(self) -> None:
        """For a caller that shows labels, which is better than to wait."""
        if self._cluster.breaker.peek() == "nothing":
            _give_up()

    def follows(self, token: str | None) -> bool:
        """Report whether the cache may serve a caller with this token."""
        return self.token.is_fixed or bool(self._follower and self._follower.token == token)

    def close(self) -> None:
        if self._follower:
            self._follower.close()
        self._cluster.close()


def _give_up(*_: Call) -> Answer:
    raise not_sent()
