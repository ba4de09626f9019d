"""Chooses the nodes for a call, and retries it."""

import math
import random
import time
from collections import deque
from dataclasses import dataclass

from ._addresses import Addresses
from ._attempts import Attempts
from ._call import Answer, Call
from ._errors import CloakroomError, is_outage
from ._exchange import Exchange
from ._fallback import has_fallback
from ._hang import Hang
from ._history import History
from ._node import Node

_CONNECT_TIMEOUT = 1.5  # at an address of a name while others are untried; TCP resends after 1 s
_QUICK_REFUSAL = 1  # a node that refuses a read in less time does not hang
_PAGE_IDS = 200


@dataclass(frozen=True)
class Limits:
    read_timeout: float
    write_timeout: float
    attempt_timeout: float | None
    retries: int


class Cluster:
    def __init__(self, addresses: Addresses, limits: Limits) -> None:
        self._addresses = addresses
        self._limits = limits
        self._closed = False
        self.hang = Hang(addresses)
        self.history = History()

    @property
    def _nodes(self) -> list[Node]:
        return self._addresses.in_order()

    def send(self, call: Call) -> Answer:
        started = time.monotonic()
        timeout = self._timeout(call)
        self._addresses.refresh(started, timeout)
        nodes = self._nodes
        patience = self._patience(call, timeout)
        begun = nodes[0].begin(call, min(timeout / 2, patience)) if call.reads and not self._closed else None
        if isinstance(begun, Answer):
            self.hang.suspected = None
            self._note(call, started, served=True)
            return begun
        attempts = Attempts()
        try:
            return self._send(call, attempts, started, patience, nodes, begun)
        except CloakroomError as error:
            error.outcome_unknown = not call.reads and attempts.may_have_arrived
            raise
        finally:
            attempts.abort()

    def close(self) -> None:
        self._closed = True
        self.hang.suspected = None
        self._addresses.close()

    def _send(
        self, call: Call, attempts: Attempts, started: float, patience: float, nodes: list[Node], begun: Exchange | None
    ) -> Answer:
        """Ask the next node when one fails or is silent. The silent one may only be slow, so its answer counts."""
        timeout = self._timeout(call)
        max_retries = 0 if has_fallback.get() and self.history.in_outage() else self._limits.retries
        asked_at = {nodes[0]: started}
        next_start, deadline = started, started + timeout
        queue = deque((next_start, node) for node in nodes)  # with the earliest time to ask each
        if begun:
            attempts.start(queue.popleft()[1], call, timeout, timeout, timeout / len(nodes), begun)
            next_start = started + patience
        retries = 0
        hurried: set[Node] = set()  # they may only be slow to connect, so they get another turn
        failure = None
        suspect_at = started + timeout / 2 if call.reads else math.inf
        look_up_next = bool(begun) and self._addresses.has_names  # when the latest attempt fails or is silent
        while (queue or attempts.running or look_up_next) and (now := time.monotonic()) < deadline:
            if self._closed:
                raise CloakroomError("closed", "the client is closed")
            if now >= suspect_at:
                suspect_at = math.inf
                self.hang.suspect(timed_out=False)
            start = next_start if look_up_next else max(next_start, queue[0][0] if queue else deadline)
            is_due = start <= now and not attempts.has_outcome
            if is_due and look_up_next:
                look_up_next = False
                self._addresses.look_up(deadline - now, 0.05 if attempts.count < len(nodes) else 1)
                added = [node for node in self._nodes if node not in nodes]
                nodes += added
                queue.extendleft((now, node) for node in reversed(added))
            elif is_due:
                look_up_next = self._addresses.has_names
                self._addresses.avoid(*attempts.running)
                share = (deadline - now) / (1 if call.once else len(queue))
                node, connect_timeout = queue.popleft()[1], patience if call.once else timeout
                if node.ip and attempts.count + 1 < len(nodes) and patience > _CONNECT_TIMEOUT:
                    connect_timeout = _CONNECT_TIMEOUT
                    hurried.add(node)
                asked_at[node] = now
                attempts.start(node, call, connect_timeout, timeout, share, None)
                next_start = deadline if call.once else now + patience
            elif ended := attempts.next(max(min(start, deadline, suspect_at) - now, 0)):
                node, outcome = ended
                if isinstance(outcome, Answer):
                    if attempts.count > 1:
                        self._addresses.preferred = node
                    self.hang.suspected = None
                    self._note(call, asked_at[node], served=True)
                    return outcome
                failure = outcome
                if not _another_node_may_help(failure):
                    raise failure
                self._addresses.avoid(node)
                if call.once and failure.outcome_unknown:
                    raise failure
                next_start = time.monotonic()
                if call.reads and failure.status == 503 and next_start - asked_at[node] < _QUICK_REFUSAL:
                    self.hang.suspected = None
                again = node in hurried and failure.code == "unreachable"
                hurried.discard(node)
                due = next_start + (0 if again else _pause(failure, retries))
                if due < deadline and retries < max_retries:
                    retries += 1
                    queue.append((due, node))
        self._addresses.avoid(*attempts.running)
        self._note(call, started, served=False)
        timed_out = time.monotonic() >= deadline  # the socket's own timeout may have ended the attempt first
        if call.reads and (timed_out or self.hang.suspected is not None):
            self.hang.suspect(timed_out=True)
        raise failure or CloakroomError("unreachable", f"no answer within {timeout} s")

    def _note(self, call: Call, begun: float, served: bool) -> None:
        """Add a read to the history."""
        if not call.reads:
            return
        self.history.end(begun, served)
        if call.reads <= _PAGE_IDS and self.hang.suspected is None:
            self.history.measure(time.monotonic() - begun)

    def _timeout(self, call: Call) -> float:
        return self._limits.read_timeout if call.reads else self._limits.write_timeout

    def _patience(self, call: Call, timeout: float) -> float:
        """Return how long one node may be silent."""
        usual = 0.3 * math.ceil(call.reads / _PAGE_IDS) if call.reads else timeout
        share = min(usual, timeout / len(self._addresses.nodes))
        least = self.history.begin() if call.reads else 0
        return self._limits.attempt_timeout or max(share, least)


def _another_node_may_help(error: CloakroomError) -> bool:
    """During an upgrade, another node may have a route that this one lacks."""
    return is_outage(error) or error.code in ("no-route", "method-not-allowed")


def _pause(error: CloakroomError, retries: int) -> float:
    """Return how long to wait before asking the same node again."""
    if not error.retry_after and not error.outcome_unknown:
        return math.inf
    return error.retry_after + 0.05 * 2 ** min(retries, 5) * random.uniform(1, 2)
