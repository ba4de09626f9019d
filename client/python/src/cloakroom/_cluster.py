"""Chooses the nodes for a call, and retries it."""

import contextvars
import math
import random
import time
from collections import deque
from dataclasses import dataclass
from typing import NamedTuple

from ._addresses import Addresses
from ._attempts import Attempts
from ._background import BackgroundReads
from ._breaker import OPEN_AFTER, Admission, Breaker, not_sent
from ._call import Answer, Call
from ._errors import CloakroomError, is_node_refusal, is_outage
from ._exchange import Exchange
from ._fallback import has_fallback, is_page
from ._latency import Latency
from ._node import Node
from ._trial import Trial

_CONNECT_TIMEOUT = 1.5  # at an address of a name while others are untried; TCP resends after 1 s
_BRIEF_TIME = 1  # the longest wait of a page while the breaker is open
_TRIAL_STEP = 0.25  # a trial counts its time in such steps, so that a freeze of the process uses up only one
_SLOW_ATTEMPT = 1  # an attempt that fails in less time has not made its caller wait
_FROZEN_AFTER = 1  # a process that notices a deadline so late was not running
# They may concern only one shard, budget or actor. A node without a majority later changes to the last.
_PARTIAL_REFUSALS = "unavailable", "budget-unavailable", "overloaded", "directory-stale"
_PAGE_IDS = 200


@dataclass(frozen=True)
class Limits:
    read_timeout: float
    write_timeout: float
    attempt_timeout: float | None
    retries: int


class _Plan(NamedTuple):
    """How one call is sent."""

    started: float
    timeout: float
    retries: int
    slow_wait: float = 0
    brief: bool = False
    """It is a page between two trials."""
    trial: Trial | None = None
    """It asks all nodes at once."""


class Cluster:
    def __init__(self, addresses: Addresses, limits: Limits) -> None:
        self._addresses = addresses
        self._limits = limits
        self._closed = False
        self._latency = Latency()
        self._background = BackgroundReads()
        self.breaker = Breaker()

    @property
    def _nodes(self) -> list[Node]:
        return self._addresses.in_order()

    def send(self, call: Call) -> Answer:
        limits = self._limits
        if not call.reads:
            return self._follow(call, _Plan(time.monotonic(), limits.write_timeout, limits.retries))
        admitted = self.breaker.admit(has_fallback.get())
        if admitted != "usual":
            return self._send_in_outage(call, admitted)
        return self._follow(call, _Plan(time.monotonic(), limits.read_timeout, limits.retries, self._latency.wait()))

    def close(self) -> None:
        self._closed = True
        self.breaker.answered()  # so that pages report that the client is closed
        self._addresses.close()

    def _send_in_outage(self, call: Call, admitted: Admission | Trial) -> Answer:
        begun = time.monotonic()
        if isinstance(admitted, Trial):
            if answer := self._make_trial(call, admitted):
                return answer
            admitted = "usual"
        elif admitted == "wait":
            self.breaker.wait_for_trial(_BRIEF_TIME)
            admitted = self.breaker.peek()
        now = time.monotonic()
        time_left = max(round(begun + self._limits.read_timeout - now, 3), 0.001)
        if admitted == "usual":
            return self._follow(call, _Plan(now, time_left, self._limits.retries, self._latency.wait()))
        if admitted == "brief":
            return self._follow(call, _Plan(begun, min(self._limits.read_timeout, _BRIEF_TIME), retries=0, brief=True))
        raise not_sent()

    def _make_trial(self, call: Call, trial: Trial) -> Answer | None:
        """Wait briefly for requests that then go on. Return None if another call has closed the breaker meanwhile."""
        plan = _Plan(trial.begun, self._limits.read_timeout, retries=0, slow_wait=self._latency.slow_wait())
        patience = self._patience(call, plan, trial.begun) if trial.in_hang and not trial.first else _BRIEF_TIME
        wait = min(patience, _BRIEF_TIME, plan.timeout)
        in_background = False
        try:
            in_background = trial.start(lambda: self._send_trial(call, trial, plan.timeout, wait))
            if not in_background:
                return self._send_trial(call, trial, min(plan.timeout, _BRIEF_TIME), wait)
            trial.wait_over.wait(wait)
        finally:
            if not (trial.first and in_background):  # other pages still wait for that one
                trial.wait_over.set()
        self._probe_with(call)
        if isinstance(trial.outcome, Exception):
            raise trial.outcome
        if trial.outcome or not self.breaker.is_open():
            return trial.outcome
        raise trial.failure or self._no_answer(wait)

    def _send_trial(self, call: Call, trial: Trial, timeout: float, wait: float) -> Answer:
        """The DNS lookup takes at most half of `wait`."""
        self._addresses.refresh(trial.begun, wait)
        self._addresses.look_up(wait)
        attempts = Attempts(in_background=True)
        plan = _Plan(trial.begun, timeout, retries=0, trial=trial)
        try:
            with self._background.hold(trial):
                return self._send(call, attempts, plan, self._nodes, None)
        finally:
            attempts.abort()

    def _early_probe_due(self, call: Call, plan: _Plan) -> float:
        """Return when a page, or any read of slow nodes, is overdue. No page could wait for a slow trial."""
        slow_wait = self._latency.slow_wait()
        wanted = is_page.get() or slow_wait > _BRIEF_TIME
        if not wanted or plan.brief or plan.trial or not 0 < call.reads <= _PAGE_IDS:
            return math.inf
        return plan.started + max(plan.timeout - OPEN_AFTER, 0.75 * slow_wait, _BRIEF_TIME)

    def _probe_with(self, call: Call) -> None:
        context = contextvars.copy_context()  # for the token function
        self.breaker.set_probe(lambda: context.run(self._send_probe, call))

    def _send_probe(self, call: Call) -> None:
        """Repeat a read in the background. No page waits for it, and only an answer changes the breaker."""
        probe = Trial(time.monotonic(), is_probe=True)
        probe.start(lambda: self._send_trial(call, probe, self._limits.read_timeout, _BRIEF_TIME))

    def _follow(self, call: Call, plan: _Plan) -> Answer:
        self._addresses.refresh(plan.started, plan.timeout)
        nodes = self._nodes
        patience = self._patience(call, plan, plan.started)
        begun = None if self._closed else nodes[0].begin(call, min(plan.timeout / 2, patience))
        if isinstance(begun, Answer):
            self._note_answer(call, plan.started)
            return begun
        attempts = Attempts()
        try:
            return self._send(call, attempts, plan, nodes, begun)
        except CloakroomError as error:
            error.outcome_unknown = not call.reads and attempts.may_have_arrived
            raise
        finally:
            attempts.abort()

    def _send(self, call: Call, attempts: Attempts, plan: _Plan, nodes: list[Node], begun: Exchange | None) -> Answer:
        """Ask the next node when one fails or is silent. The silent one may only be slow, so its answer counts."""
        started = plan.started
        timeout = plan.timeout
        trial = plan.trial
        asked_at = {nodes[0]: started}
        next_start, deadline = started, started + timeout
        queue = deque((next_start, node) for node in nodes)  # with the earliest time to ask each
        hurried: set[Node] = set()  # they may only be slow to connect, so they get another turn

        def ask_next(now: float, begun: Exchange | None) -> float:
            """Return when the node after this one is due."""
            patience = 0 if trial else self._patience(call, plan, now)
            share = (deadline - now) / (1 if call.once else len(queue))
            node, connect_timeout = queue.popleft()[1], patience if call.once else timeout
            if node.ip and attempts.count + 1 < len(nodes) and patience > _CONNECT_TIMEOUT:
                connect_timeout = _CONNECT_TIMEOUT
                hurried.add(node)
            asked_at[node] = now
            attempts.start(node, call, connect_timeout, timeout, share, begun)
            return deadline if call.once else now + patience

        if begun:
            next_start = ask_next(started, begun)
        retries = 0
        failure = None
        early_probe_due = self._early_probe_due(call, plan)
        waited = False
        refused_in_part = False
        look_up_next = bool(begun) and self._addresses.has_names  # when the latest attempt fails or is silent
        while (queue or attempts.running or look_up_next) and (now := time.monotonic()) < deadline:
            start = next_start if look_up_next else max(next_start, queue[0][0] if queue else deadline)
            awaits_write = begun and not call.reads and attempts.running and now < start
            if self._closed and not awaits_write:  # a write that was sent before still gets its answer
                raise CloakroomError("closed", "the client is closed")
            if trial and trial.is_cancelled:
                raise self._no_answer(now - started)
            if now >= early_probe_due:
                early_probe_due = math.inf
                if self.breaker.admit_early_probe():
                    self._send_probe(call)
            is_due = start <= now and not attempts.has_outcome
            if is_due and look_up_next:
                look_up_next = False
                self._addresses.look_up(deadline - now, 0.05 if attempts.count < len(nodes) else 1)
                added = [node for node in self._nodes if node not in nodes]
                nodes += added
                queue.extendleft((now, node) for node in reversed(added))
            elif is_due:
                look_up_next = self._addresses.has_names and not trial
                self._avoid(plan, *attempts.running)
                next_start = ask_next(now, None)
            else:
                wait = max(min(start, deadline, early_probe_due) - now, 0)
                ended = attempts.next(min(wait, _TRIAL_STEP) if trial else wait)
                if trial:
                    deadline += max(time.monotonic() - now - _TRIAL_STEP, 0)
                if not ended:
                    continue
                node, outcome = ended
                if isinstance(outcome, Answer):
                    if attempts.count > 1:
                        self._addresses.preferred = node
                    self._note_answer(call, asked_at[node])
                    return outcome
                if trial:
                    outcome.outcome_unknown = False  # it is a read
                if not _another_node_may_help(outcome):
                    if outcome.status:
                        self.breaker.answered()
                    raise outcome
                if is_node_refusal(outcome) or not is_node_refusal(failure):
                    failure = outcome
                if trial:
                    trial.failure = failure
                refused_in_part |= outcome.code in _PARTIAL_REFUSALS
                if plan.brief and refused_in_part:
                    self._addresses.preferred = node  # the others may hang
                    raise outcome
                self._avoid(plan, node)
                if call.once and outcome.outcome_unknown:
                    raise outcome
                next_start = time.monotonic()
                waited |= next_start - asked_at[node] >= _SLOW_ATTEMPT
                again = node in hurried and outcome.code == "unreachable"
                hurried.discard(node)
                due = next_start + (0 if again else _pause(outcome, retries))
                if due < deadline and retries < plan.retries:
                    retries += 1
                    queue.append((due, node))
        self._avoid(plan, *attempts.running)
        overdue = time.monotonic() - deadline
        waited |= overdue >= 0  # the socket's own timeout may have ended the attempt first
        hang = waited and not refused_in_part
        if trial:
            self.breaker.trial_failed(trial, hang)
        elif call.reads and not plan.brief and overdue <= _FROZEN_AFTER:
            self.breaker.failed(started, hang, self._latency.slow_wait())
            if is_page.get():
                self._probe_with(call)
        raise failure or self._no_answer(timeout)

    def _avoid(self, plan: _Plan, *nodes: Node) -> None:
        if not plan.trial:  # a trial can fail long after its node is back
            self._addresses.avoid(*nodes)

    def _note_answer(self, call: Call, asked_at: float) -> None:
        self.breaker.answered()
        if 0 < call.reads <= _PAGE_IDS:
            self._latency.measure(time.monotonic() - asked_at)

    def _no_answer(self, seconds: float) -> CloakroomError:
        asked = dict.fromkeys(node.address for node in self._addresses.nodes)
        error = CloakroomError("unreachable", f"no answer within {round(seconds, 3)} s")  # programs match this text
        error.__cause__ = TimeoutError(f"no answer from {', '.join(asked)}")
        return error

    def _patience(self, call: Call, plan: _Plan, now: float) -> float:
        """Return how long one node may be silent. A slow one gets longer, but a fifth of the time stays for others."""
        usual = 0.3 * math.ceil(call.reads / _PAGE_IDS) if call.reads else plan.timeout
        share = min(usual, plan.timeout / len(self._addresses.nodes))
        time_left = plan.started + plan.timeout - now
        return self._limits.attempt_timeout or max(share, min(plan.slow_wait, 0.8 * time_left))


def _another_node_may_help(error: CloakroomError) -> bool:
    """During an upgrade, another node may have a route that this one lacks."""
    return is_outage(error) or error.code in ("no-route", "method-not-allowed")


def _pause(error: CloakroomError, retries: int) -> float:
    """Return how long to wait before asking the same node again."""
    if not error.retry_after and not error.outcome_unknown:
        return math.inf
    return error.retry_after + 0.05 * 2 ** min(retries, 5) * random.uniform(1, 2)
