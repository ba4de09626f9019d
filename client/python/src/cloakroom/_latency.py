"""Remembers how long the last small read took, so that slow nodes get few second attempts."""

import time

_FORGET_AFTER = 30
_USUAL_WAIT_EVERY = 40  # reads; with five slow nodes, they add a tenth to the requests


class Latency:
    """It has no lock. Threads may lose an update, which the next read makes good."""

    def __init__(self) -> None:
        self._reads = 0
        self._last = 0.0
        self._measured = 0.0

    def wait(self) -> float:
        """Count a read, and return how long it should wait for one node before it asks another. 0 means as usual."""
        self._reads += 1
        forgotten = time.monotonic() - self._measured > _FORGET_AFTER
        return 0 if forgotten or self._reads % _USUAL_WAIT_EVERY == 0 else 2 * self._last

    def measure(self, took: float) -> None:
        self._last = took
        self._measured = time.monotonic()
