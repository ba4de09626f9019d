"""Finds out whether all nodes hang, so that `names` need not wait for them. client/DESIGN.md has the reasons."""

import math
import os
import time
from contextlib import suppress

from ._addresses import Addresses
from ._call import Call
from ._errors import CloakroomError
from ._node import Node
from ._process import ForkLock, start_thread

_PROBE = Call("GET", "/readyz", {}, token="")
_PROBE_EVERY = 1
_PROBE_TIMEOUT = 6  # longer than that, so that a slow node can answer
_SET_UP = 0.1  # a fork waits so long for new probes, and not for the node that hangs


class Hang:
    def __init__(self, addresses: Addresses) -> None:
        self._addresses = addresses
        self._timed_out = False
        self._last_begun = -math.inf
        self.suspected: float | None = None  # when the probes began; None once a node has answered

    def confirmed(self) -> bool:
        """Report whether a read has timed out, and the probes have found no node for a second."""
        since = self.suspected
        return since is not None and self._timed_out and time.monotonic() - since >= _PROBE_EVERY

    def suspect(self, timed_out: bool) -> None:
        """Start the probes, unless they run or began within the last second.

        `timed_out` says that a read has failed, and not only used up half of its time.
        """
        since = time.monotonic()
        if self.suspected is None and since - self._last_begun >= _PROBE_EVERY:
            self._last_begun = since
            self._timed_out = False
            self.suspected = since  # if two threads get here at once, the probes of one end
            if not start_thread("cloakroom-probes", lambda: self._probe_all(since)):  # an answer or close ends it
                self.suspected = None
        if timed_out:
            self._timed_out = True

    def _probe_all(self, since: float) -> None:
        closed, setting_up = self._addresses.closing.fired, ForkLock()
        while self.suspected is since and not closed.is_set() and setting_up.pid == os.getpid():  # greenlets fork
            self._addresses.look_up(0)
            with setting_up.lock:
                for node in self._addresses.nodes:
                    if not start_thread("cloakroom-probe", lambda node=node: self._probe(node)):  # its timeout ends it
                        self.suspected = None  # silence tells nothing without a probe
                closed.wait(_SET_UP)
            closed.wait(_PROBE_EVERY - _SET_UP)

    def _probe(self, node: Node) -> None:
        closing = self._addresses.closing
        with suppress(CloakroomError), node.open(_PROBE, closing, _PROBE_TIMEOUT, _PROBE_TIMEOUT) as response:
            if response.status < 500:
                self.suspected = None
