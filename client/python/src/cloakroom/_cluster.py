"""Chooses the nodes for a call, and retries it."""

import math
import random
import time
from collections import deque
from dataclasses import dataclass

from ._attempts import Attempts
from ._call import Answer, Call
from ._errors import CloakroomError, is_outage
from ._exchange import Exchange
from ._node import Node


@dataclass(frozen=True)
class Limits:
    read_timeout: float
    write_timeout: float
    attempt_timeout: float | None
    retries: int


class Cluster:
    def __init__(self, nodes: list[Node], limits: Limits) -> None:
        self._nodes = nodes
        self._limits = limits
        self._preferred = 0  # only a hint, so threads need no lock for it
        self._closed = False

    def send(self, call: Call) -> Answer:
        started, first = time.monotonic(), self._preferred
        begun = self._nodes[first].begin(call, min(self._times(call))) if call.reads and not self._closed else None
        if isinstance(begun, Answer):
            return begun
        attempts = Attempts()
        try:
            return self._send(call, attempts, started, first, begun)
        except CloakroomError as error:
            error.outcome_unknown = not call.reads and attempts.may_have_arrived
            raise
        finally:
            attempts.abort()

    def close(self) -> None:
        self._closed = True
        for node in self._nodes:
            node.close()

    def _send(self, call: Call, attempts: Attempts, started: float, first: int, begun: Exchange | None) -> Answer:
        """Ask the next node when one fails or is silent. The silent one may only be slow, so its answer counts."""
        timeout, patience = self._times(call)
        next_start, deadline = started, started + timeout
        queue = deque((next_start, node) for node in self._nodes)  # with the earliest time to ask each
        queue.rotate(-first)
        if begun:
            attempts.start(queue.popleft()[1], call, timeout, timeout, timeout / len(self._nodes), begun)
            next_start = started + patience
        retries = 0
        failure = None
        while (queue or attempts.running) and (now := time.monotonic()) < deadline:
            if self._closed:
                raise CloakroomError("closed", "the client is closed")
            start = max(next_start, queue[0][0]) if queue else deadline
            if start <= now and not attempts.has_outcome:
                self._avoid(*attempts.running)
                share = (deadline - now) / (1 if call.once else len(queue))
                attempts.start(queue.popleft()[1], call, patience if call.once else timeout, timeout, share, None)
                next_start = deadline if call.once else now + patience
            elif ended := attempts.next(max(min(start, deadline) - now, 0)):
                node, outcome = ended
                if isinstance(outcome, Answer):
                    self._preferred = self._nodes.index(node)
                    return outcome
                failure = outcome
                if not _another_node_may_help(failure):
                    raise failure
                self._avoid(node)
                if call.once and failure.outcome_unknown:
                    raise failure
                next_start = time.monotonic()
                due = next_start + _pause(failure, retries)
                if due < deadline and retries < self._limits.retries:
                    retries += 1
                    queue.append((due, node))
        self._avoid(*attempts.running)
        raise failure or CloakroomError("unreachable", f"no answer within {timeout} s")

    def _times(self, call: Call) -> tuple[float, float]:
        """Return the time for the whole call, and how long one node may be silent."""
        timeout = self._limits.read_timeout if call.reads else self._limits.write_timeout
        usual = 0.3 * math.ceil(call.reads / 200) if call.reads else timeout
        return timeout, self._limits.attempt_timeout or min(usual, timeout / len(self._nodes))

    def _avoid(self, *nodes: Node) -> None:
        for node in nodes:
            position = self._nodes.index(node)
            if position == self._preferred:
                self._preferred = (position + 1) % len(self._nodes)


def _another_node_may_help(error: CloakroomError) -> bool:
    """During an upgrade, another node may have a route that this one lacks."""
    return is_outage(error) or error.code in ("no-route", "method-not-allowed")


def _pause(error: CloakroomError, retries: int) -> float:
    """Return how long to wait before asking the same node again."""
    if not error.retry_after and not error.outcome_unknown:
        return math.inf
    return error.retry_after + 0.05 * 2 ** min(retries, 5) * random.uniform(1, 2)
