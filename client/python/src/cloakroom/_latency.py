"""Remembers how long the last small reads took, so that slow nodes get few second attempts."""

import time

_FORGET_AFTER = 30
_USUAL_WAIT_EVERY = 40  # reads; with five slow nodes, they add a tenth to the requests
_NO_READS = (0.0,) * 8
_QUICK_READ = 0.15  # half of the usual wait


class Latency:
    """It has no lock. Threads may lose an update, which the next read makes good."""

    def __init__(self) -> None:
        self._reads = 0
        self._recent: tuple[float, ...] = _NO_READS  # newest first
        self._measured = 0.0

    def wait(self) -> float:
        """Count a read, and return how long it should wait for one node before it asks another. 0 means as usual."""
        self._reads += 1
        return 0 if self._reads % _USUAL_WAIT_EVERY == 0 else self.slow_wait()

    def slow_wait(self) -> float:
        """Return twice the time of the last read, or of the second slowest if that is more."""
        if time.monotonic() - self._measured > _FORGET_AFTER:
            self._recent = _NO_READS
        recent = self._recent
        return 2 * max(recent[0], sorted(recent)[-2])

    def measure(self, took: float) -> None:
        """Note the time of a read. Two quick ones in a row show that the nodes are no longer slow."""
        if max(took, self._recent[0]) < _QUICK_READ:
            self._recent = _NO_READS
        self._recent = (took, *self._recent[:-1])
        self._measured = time.monotonic()
