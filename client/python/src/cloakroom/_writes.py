"""Remembers this client's writes for one lease, and makes its calls see them. client/DESIGN.md has the rules."""

import math
import threading
import time
from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass, replace

from ._call import Answer, Call
from ._errors import CloakroomError

_LEASE = 3.5  # a node's read lease, and a margin for clocks that run at different rates
_MAX_PEOPLE = 10_000
_INDEX = "Cloakroom-Index"
_CONSISTENCY = "Cloakroom-Consistency"


@dataclass(frozen=True)
class _Write:
    index: str | None
    """Without one, only a linearizable read sees the write."""
    until: float

    def then(self, index: str | None, now: float) -> "_Write":
        return _Write(None if self.until > now and self.index != index else index, now + _LEASE)


_NONE = _Write(None, -math.inf)


class Writes:
    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._by_id: OrderedDict[str, _Write] = OrderedDict()  # oldest first
        self._all = _NONE  # stands for all writes
        self._overflow = _NONE  # stands for the writes that did not fit

    def add(self, id: str, index: str | None) -> None:
        with self._lock:
            now = time.monotonic()
            write = self._by_id.pop(id, _NONE).then(index, now)
            self._all = self._all.then(index, now)
            while self._by_id and next(iter(self._by_id.values())).until <= now:
                self._by_id.popitem(last=False)
            if len(self._by_id) < _MAX_PEOPLE:
                self._by_id[id] = write
            else:
                self._overflow = _Write(None, write.until)

    def send(self, call: Call, send: Callable[[Call], Answer]) -> Answer:
        """Send the call so that it sees the recent writes of the people in `call.about`, or of everybody."""
        if self._all.until <= time.monotonic():
            return send(call)
        with self._lock:
            now = time.monotonic()
            writes = [self._overflow, *(self._by_id.get(id, _NONE) for id in call.about)] if call.about else [self._all]
        indexes = {write.index for write in writes if write.until > now}
        if not indexes or call.headers.get(_CONSISTENCY) == "linearizable":
            return send(call)
        index = indexes.pop()
        if index and not indexes and (call.headers.get(_INDEX) or index) == index:
            try:
                return send(replace(call, headers={**call.headers, _INDEX: index}))
            except CloakroomError as error:
                if _INDEX not in error.message:  # a cluster that has replaced ours does not know the index
                    raise
        return send(replace(call, headers={**call.headers, _CONSISTENCY: "linearizable"}))
