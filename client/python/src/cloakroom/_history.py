"""Remembers how the recent reads went, to ration the attempts of the next. client/DESIGN.md has the reasons."""

import math
import time

_FORGET_AFTER = 30
_OUTAGE_AFTER = 4  # longer than an election
_TRIAL_EVERY = 40  # with five slow nodes, the trials add a tenth to the requests


class History:
    """It has no lock. Threads may lose an update, which the next read makes good."""

    def __init__(self) -> None:
        self._reads = 0
        self._average = 0.0
        self._last_end = 0.0
        self._failing_since = math.inf  # the start of the first read that has failed since one succeeded

    def begin(self) -> float:
        """Count a read, and return how long it must at least wait for one node before it asks another."""
        if time.monotonic() - self._last_end > _FORGET_AFTER:
            self._average = 0.0
            self._failing_since = math.inf
        self._reads += 1
        return 2 * self._average if self._reads % _TRIAL_EVERY else 0

    def measure(self, took: float) -> None:
        """Add the duration of a small read to the average."""
        self._average += (took - self._average) / 8

    def end(self, begun: float, served: bool) -> None:
        self._last_end = time.monotonic()
        if served:
            self._failing_since = math.inf
        elif self._failing_since == math.inf:
            self._failing_since = begun

    def in_outage(self) -> bool:
        """Report whether all reads have failed for some seconds."""
        return self._last_end - self._failing_since >= _OUTAGE_AFTER
