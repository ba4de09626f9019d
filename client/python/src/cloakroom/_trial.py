"""A read that finds out whether an outage is over. Its page waits briefly, and its requests go on."""

import contextvars
import threading
import time
from collections.abc import Callable

from ._call import Answer
from ._errors import CloakroomError
from ._process import start_thread

_PROBE_EVERY = 1


class Trial:
    def __init__(
        self, begun: float, first: bool = False, awaited: bool = False, in_hang: bool = False, is_probe: bool = False
    ) -> None:
        self.begun = begun
        self.first = first  # since the breaker opened
        self.awaited = awaited  # other pages wait for it too
        self.in_hang = in_hang
        self.is_probe = is_probe  # it has no page
        self.is_cancelled = False  # newer reads need its place, so it ends at its next step
        self.wait_over = threading.Event()  # set when the trial has ended, or a later one's page has stopped waiting
        self.failure: CloakroomError | None = None  # the error so far
        self.outcome: Answer | Exception | None = None

    def start(self, send: Callable[[], Answer]) -> bool:
        """Send in the background. Return False if there can be no thread now."""

        def run() -> None:
            try:
                self.outcome = send()
            except Exception as error:
                self.outcome = error
            self.wait_over.set()

        context = contextvars.copy_context()  # for the token function
        return start_thread("cloakroom-trial", lambda: context.run(run))  # close, its time or newer reads end it


def start_probes(next_probe: Callable[[], Callable[[], None] | None]) -> bool:
    """Send a probe each second in the background. Return False if there can be no thread now."""

    def run() -> None:
        time.sleep(_PROBE_EVERY / 2)
        while send := next_probe():
            send()
            time.sleep(_PROBE_EVERY)

    return start_thread("cloakroom-probes", run)  # it ends when `next_probe` returns None
