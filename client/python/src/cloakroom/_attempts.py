"""The requests that one call has under way, at most one for each node."""

import contextvars
import queue
from functools import partial

from ._abort import Abort
from ._call import Answer, Call
from ._errors import CloakroomError
from ._exchange import Exchange
from ._node import Node
from ._process import start_thread


class Attempts:
    """Runs each request in a thread, so the caller's deadline also covers a hanging name lookup."""

    def __init__(self, in_background: bool = False) -> None:
        self._in_background = in_background
        self.running: list[Node] = []
        self.count = 0
        self._outcomes: queue.Queue[tuple[Node, Answer | Exception]] = queue.Queue()
        self._abort = Abort()
        self._lost_answer = False

    @property
    def may_have_arrived(self) -> bool:
        return self._lost_answer or bool(self.running)

    @property
    def has_outcome(self) -> bool:
        return not self._outcomes.empty()

    def start(
        self, node: Node, call: Call, connect_timeout: float, timeout: float, share: float, begun: Exchange | None
    ) -> None:
        """Where no thread can start, as at exit, make the request here and give it `share` seconds."""

        def run(connect_timeout: float = connect_timeout, timeout: float = timeout) -> None:
            try:
                self._outcomes.put((node, node.ask(call, self._abort, connect_timeout, timeout, begun)))
            except Exception as error:
                self._outcomes.put((node, error))

        self.running.append(node)
        self.count += 1
        context = contextvars.copy_context()  # for the token function
        # Abort or a timeout ends the thread. The call may return, and its caller fork, while it still connects.
        work = partial(context.run, run)
        if not start_thread("cloakroom-request", work, fork_waits=True, in_background=self._in_background):
            run(min(connect_timeout, share), share)

    def next(self, timeout: float) -> tuple[Node, Answer | CloakroomError] | None:
        """Return the next outcome, or None after the timeout."""
        try:
            node, outcome = self._outcomes.get(timeout=timeout)
        except queue.Empty:
            return None
        self.running.remove(node)
        if isinstance(outcome, CloakroomError):
            self._lost_answer |= outcome.outcome_unknown
        elif isinstance(outcome, Exception):
            raise outcome
        return node, outcome

    def abort(self) -> None:
        self._abort.fire()
