"""The requests that one call has under way, at most one for each node."""

import threading
from queue import Empty, SimpleQueue

from ._abort import Abort
from ._call import Answer, Call
from ._errors import CloakroomError
from ._node import Node


class Attempts:
    """Runs each request in a thread, so the caller's deadline also covers a hanging name lookup."""

    def __init__(self) -> None:
        self.running: list[Node] = []
        self._outcomes: SimpleQueue[tuple[Node, Answer | Exception]] = SimpleQueue()
        self._abort = Abort()
        self._lost_answer = False

    @property
    def may_have_arrived(self) -> bool:
        return self._lost_answer or bool(self.running)

    def start(self, node: Node, call: Call, connect_timeout: float, timeout: float) -> None:
        def run() -> None:
            try:
                self._outcomes.put((node, node.ask(call, self._abort, connect_timeout, timeout)))
            except Exception as error:
                self._outcomes.put((node, error))

        self.running.append(node)
        threading.Thread(target=run, name="cloakroom-request", daemon=True).start()  # abort or a timeout ends it

    def next(self, timeout: float) -> tuple[Node, Answer | CloakroomError] | None:
        """Return the next outcome, or None after the timeout."""
        try:
            node, outcome = self._outcomes.get(timeout=timeout)
        except Empty:
            return None
        self.running.remove(node)
        if isinstance(outcome, CloakroomError):
            self._lost_answer |= outcome.outcome_unknown
        elif isinstance(outcome, Exception):
            raise outcome
        return node, outcome

    def abort(self) -> None:
        self._abort.fire()
