"""A read that finds out whether an outage is over. Its page waits briefly, and its requests go on."""

import contextvars
import threading
from collections.abc import Callable

from ._call import Answer
from ._errors import CloakroomError
from ._process import start_thread


class Trial:
    def __init__(self, begun: float, first: bool, awaited: bool, in_hang: bool) -> None:
        self.begun = begun
        self.first = first  # since the breaker opened
        self.awaited = awaited  # other pages wait for it too
        self.in_hang = in_hang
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
        return start_thread("cloakroom-trial", lambda: context.run(run))  # close or the trial's time ends it
