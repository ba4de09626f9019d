"""The circuit breaker that keeps pages from waiting in an outage. client/DESIGN.md has its rules."""

import math
import threading
import time
from dataclasses import dataclass
from typing import Literal

from ._errors import CloakroomError

_OPEN_AFTER = 3  # longer than an election
_TRIAL_EVERY = 5
_FORGET_OUTAGE_AFTER = 30

Admission = Literal["usual", "trial", "brief", "nothing"]


@dataclass
class _Failures:
    """The reads that have failed since the last answer."""

    since: float
    open: bool = False
    hang: bool = False
    """The last one waited in vain."""
    trial: float | None = None
    """The next trial is due `_TRIAL_EVERY` after this."""


class Breaker:
    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._last_answer = -math.inf
        self._failures: _Failures | None = None
        self._updated = 0.0  # when a read last began or failed
        self._updated_wall = 0.0  # the monotonic clock stops while a machine is suspended

    def peek(self) -> Admission:
        """Return what a page would send now."""
        with self._lock:
            return self._decide()

    def admit(self, has_fallback: bool) -> Admission:
        """Decide how a read is sent."""
        with self._lock:
            decision = self._decide()
            if not has_fallback:
                return "usual"
            if self._failures and decision == "trial":
                self._failures.trial = time.monotonic()
            return decision

    def answered(self) -> None:
        """Close the breaker."""
        with self._lock:
            self._last_answer = time.monotonic()
            self._failures = None

    def failed(self, begun: float, hang: bool) -> None:
        """Note a read that no node has served. `hang` says that it waited in vain."""
        with self._lock:
            now = time.monotonic()
            failures = self._failures or _Failures(max(begun, self._last_answer))
            failures.hang = hang
            failures.open = now - failures.since >= _OPEN_AFTER
            trial = math.inf if failures.trial is None else failures.trial
            is_latest_trial = begun >= trial
            if is_latest_trial and now - trial >= _TRIAL_EVERY:
                failures.trial = now
            self._failures = failures
            self._update()

    def _decide(self) -> Admission:
        """Forget what is too old, and return what a page would send now."""
        if not (failures := self._failures):
            return "usual"
        now = time.monotonic()
        age = max(now - self._updated, time.time() - self._updated_wall)
        self._update()
        if age > _TRIAL_EVERY:
            failures.hang = False
        if age > _FORGET_OUTAGE_AFTER:
            self._failures = None
        if not self._failures or not failures.open:
            return "usual"
        if failures.trial is None or now - failures.trial >= _TRIAL_EVERY:
            return "trial"
        return "nothing" if failures.hang else "brief"

    def _update(self) -> None:
        self._updated = time.monotonic()
        self._updated_wall = time.time()


def not_sent() -> CloakroomError:
    return CloakroomError("unreachable", "no node has answered since a read timed out")
