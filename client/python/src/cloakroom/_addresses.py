"""Keeps a node for each address of each name, and knows which one to ask first.

lookup.go in the Go client and addresses.js in the Node.js client follow the same rules.
"""

import math
import socket
import threading
import time
from contextlib import suppress

from ._abort import Abort
from ._call import Call
from ._errors import CloakroomError
from ._node import Node
from ._process import ForkLock, start_thread

_REFRESH_EVERY = 10
_STALE_AFTER = 30
_PROBE_TIMEOUT = 1


class Addresses:
    def __init__(self, nodes: list[Node], keep_order: bool) -> None:
        self.nodes = nodes  # replaced, but never modified
        self.preferred = nodes[0]  # only a hint, so threads need no lock for it
        self.has_names = any(node.name for node in nodes)
        self._groups = [[node] for node in nodes]
        self._keep_order = keep_order
        self._refreshed = -math.inf
        self.closing = Abort()
        self._resolving, self._probing = ForkLock(), ForkLock()
        self._lock = threading.Lock()
        self._lookup: tuple[threading.Event, float] | None = None  # the end and the start of the one that runs

    def in_order(self) -> list[Node]:
        """Return the nodes in the order in which to ask them."""
        nodes, preferred = self.nodes, self.preferred
        first = nodes.index(preferred) if preferred in nodes else 0
        return nodes[first:] + nodes[:first]

    def avoid(self, *nodes: Node) -> None:
        for node in nodes:
            first, *others = self.in_order()
            if first is node and others:
                self.preferred = others[0]

    def refresh(self, now: float, timeout: float) -> None:
        """Start a refresh if one is due. Wait for the lookup only if there was none for a long time."""
        if now - self._refreshed >= _STALE_AFTER:
            self.look_up(timeout)
        if (age := now - self._refreshed) >= _REFRESH_EVERY:
            self._refreshed = now
            if age < math.inf and (self.has_names or len(self.nodes) > 1):
                start_thread("cloakroom-rebalance", self._rebalance)  # close or its timeouts end it

    def look_up(self, timeout: float, limit: float = 1) -> None:
        """Start a lookup unless one runs, and wait until it has ended or is `limit` seconds old.

        The caller keeps at least half of its `timeout`.
        """
        if not self.has_names or self.closing.fired.is_set():
            return
        with self._lock:
            running = self._lookup
            done, begun = self._lookup = running or (threading.Event(), time.monotonic())
        if not running and not start_thread("cloakroom-lookup", lambda: self._update(done)):
            self._update(done)
        done.wait(max(min(begun + limit - time.monotonic(), timeout / 2), 0))

    def close(self) -> None:
        self.closing.fire()
        for node in self.nodes:
            node.close()

    def _rebalance(self) -> None:
        """Move the client to the ready node with the lowest rank."""
        self.look_up(math.inf)
        for node in sorted(self.nodes, key=lambda node: node.rank):
            if self._keep_order or node is self.in_order()[0] or self.closing.fired.is_set():
                return
            probe = node.open(Call("GET", "/readyz", {}), self.closing, _PROBE_TIMEOUT, _PROBE_TIMEOUT)
            with suppress(CloakroomError), self._probing.lock, probe as response:
                response.read(1 << 16)
                if response.status == 200:
                    self.preferred = node
                    return

    def _update(self, done: threading.Event) -> None:
        try:
            for i, before in enumerate(self._groups):
                self._groups[i] = after = self._resolve(before) or before
                self.nodes = [node for group in self._groups for node in group]
                for node in set(before) - set(after):
                    node.close()  # its calls go on
        finally:
            self._lookup = None
            done.set()

    def _resolve(self, before: list[Node]) -> list[Node]:
        """Return a node for each address that the name of these nodes has now, or none if there is no answer."""
        if not (name := before[0].name):
            return []
        try:
            with self._resolving.lock:  # the resolver has locks too, which a child must not inherit
                found = socket.getaddrinfo(name, before[0].port, 0, socket.SOCK_STREAM)
        except (OSError, UnicodeError):
            return []
        known = {node.ip: node for node in before}
        nodes = [known.get(ip) or before[0].at(ip) for ip in dict.fromkeys(str(one[4][0]) for one in found)]
        return nodes if self._keep_order else sorted(nodes, key=lambda node: node.rank)
