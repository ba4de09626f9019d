"""Bounds the trials and probes that are under way. client/DESIGN.md has the rule."""

import threading
from collections.abc import Generator
from contextlib import contextmanager

from ._trial import Trial

_MAX_BACKGROUND_READS = 8  # enough for all trials and probes of six seconds
_KEPT_TRIALS = 3  # so many trials stay when probes need room


class BackgroundReads:
    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._reads: list[Trial] = []  # oldest first

    @contextmanager
    def hold(self, read: Trial) -> Generator[None, None, None]:
        """Count the read while it runs, and cancel another if there are too many."""
        with self._lock:
            self._reads.append(read)
            if len(self._reads) > _MAX_BACKGROUND_READS:
                self._cancel_one()
        try:
            yield
        finally:
            with self._lock:
                if not read.is_cancelled:
                    self._reads.remove(read)

    def _cancel_one(self) -> None:
        """The oldest trial keeps its whole time, so that it finds the slowest node."""
        trials = [read for read in self._reads if not read.is_probe]
        probes = [read for read in self._reads if read.is_probe]
        cancelled = trials[1] if len(trials) > _KEPT_TRIALS else probes[0]
        cancelled.is_cancelled = True
        self._reads.remove(cancelled)
