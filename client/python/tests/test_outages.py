"""Runs the scenarios that all clients share, on a simulated clock. testdata/outages.txt explains their lines."""

import heapq
import itertools
import json
import threading
import unittest
from collections import Counter
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import patch

from fakes import ID

from cloakroom import Cloakroom, CloakroomError
from cloakroom._call import Answer, Call
from cloakroom._errors import problem
from cloakroom._node import Node


class Clock:
    """Stands in for the module `time`. It runs one thread at a time, and moves on when all of them sleep."""

    def __init__(self, frozen_from: float = 0, frozen_until: float = 0) -> None:
        self.now = 0.0  # in milliseconds
        self.jump = 0  # what the wall clock is ahead
        self._frozen_from = frozen_from
        self._frozen_until = frozen_until
        self._timers: list[tuple[float, int, Callable[[], object]]] = []
        self._numbers = itertools.count()
        self._asleep = threading.Semaphore(0)

    def monotonic(self) -> float:
        return self.now / 1000 + 1e-12 * next(self._numbers)  # it always advances, so rounding cannot stall a wait

    def time(self) -> float:
        return (self.now + self.jump) / 1000

    def start(self, at: float, function: Callable[[], object]) -> None:
        def run() -> None:
            try:
                function()
            finally:
                self._asleep.release()

        self._schedule(at, threading.Thread(target=run).start)

    def start_thread(self, _: str, function: Callable[[], object]) -> bool:
        self.start(self.now, function)
        return True

    def sleep(self, seconds: float) -> None:
        self.sleep_until(self.now + 1000 * seconds)

    def sleep_until(self, at: float, wakers: list[Callable[[], object]] | None = None) -> None:
        """Add a function to `wakers` that ends the sleep early."""
        woken = threading.Event()

        def wake() -> None:
            if woken.is_set():
                self._asleep.release()
            woken.set()

        self._schedule(at, wake)
        if wakers is not None:
            wakers.append(lambda: self._schedule(self.now, wake))
        self._asleep.release()
        woken.wait()

    def run(self) -> None:
        while self._timers:
            self.now, _, wake = heapq.heappop(self._timers)
            wake()
            self._asleep.acquire()

    def _schedule(self, at: float, wake: Callable[[], object]) -> None:
        if self._frozen_from < at < self._frozen_until:
            at = self._frozen_until
        heapq.heappush(self._timers, (at, next(self._numbers), wake))


class Event:
    """Stands in for `threading.Event`."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._is_set = False
        self._wakers: list[Callable[[], object]] = []

    def is_set(self) -> bool:
        return self._is_set

    def set(self) -> None:
        self._is_set = True
        while self._wakers:
            self._wakers.pop(0)()

    def wait(self, timeout: float) -> None:
        if not self._is_set:
            self._clock.sleep_until(self._clock.now + 1000 * timeout, self._wakers)


def parse_range(text: str) -> tuple[int, int]:
    """Read "1" or "1..2"."""
    least, _, most = text.partition("..")
    return int(least), int(most or least)


def in_range(number: float, text: str) -> bool:
    least, most = parse_range(text)
    return least <= round(number) <= most


def respond(kind: str) -> Answer | CloakroomError:
    if kind == "ok":
        return Answer(200, None, {"subjects": {ID: {"display_name": "Ada"}}}, 0)
    if kind == "down":
        return CloakroomError("unreachable", "connection refused")
    if kind == "proxy":
        return problem(502, 0, {})
    return problem(503, 1, {"type": f"/problems/{kind}"})


class Scenario:
    def __init__(self, text: str) -> None:
        self._lines = [line.split() for line in text.strip().splitlines()]
        self._phases = self._lines_of("nodes")
        self.clock = Clock(*(int(word) for line in self._lines_of("frozen") for word in line))
        self._requests = Counter[str]()
        self._faults: list[str] = []
        self._checked = 0
        self.attempts: list[Attempts] = []

    def run(self) -> list[str]:
        """Return a line for each call that did not go as expected."""
        addresses = [f"http://127.0.0.1:{port}" for port in range(1, len(self._phases[0]))]
        timeout = next((int(ms) for [ms] in self._lines_of("timeout")), 6000)
        client = Cloakroom(addresses, "secret", read_timeout=timeout / 1000, keep_order=True, on_error=lambda _: None)
        calls = 0
        for words in self._lines:
            if words[0] in ("page", "resolve", "open"):
                times, _, step = words[1].partition("/")
                first, last = parse_range(times)
                check = self._check_open if words[0] == "open" else partial(self._check, client)
                for at in range(first, last + 1, int(step or 1)):
                    self.clock.start(at, partial(check, at, words))
                    calls += 1
        with client, ExitStack() as patches:
            for module in "_breaker", "_cluster", "_latency", "_trial":
                patches.enter_context(patch(f"cloakroom.{module}.time", self.clock))
            patches.enter_context(patch("cloakroom._cluster.Attempts", lambda **_: Attempts(self)))
            patches.enter_context(patch("cloakroom._trial.start_thread", self.clock.start_thread))
            patches.enter_context(patch("cloakroom._trial.threading", SimpleNamespace(Event=lambda: Event(self.clock))))
            self.clock.run()
        assert self._checked == calls, "a call has raised an exception"
        return self._faults

    def receive(self, node: Node, call: Call) -> tuple[float, str]:
        """Return when the node answers a request that begins now, and how."""
        self._requests[json.loads(call.body or b"")["purpose"]] += 1
        kind = ""
        at = now = self.clock.now
        for start, *nodes in self._phases:
            if int(start) <= now or kind == "hangs":
                kind, _, delay = nodes[node.port - 1].partition(":")
                at = max(now, int(start)) + int(delay or 0)
        return at + 3_600_000 if kind in ("hangs", "loses") else at, kind

    def _lines_of(self, word: str) -> list[list[str]]:
        return [words[1:] for words in self._lines if words[0] == word]

    def _check_open(self, at: int, words: list[str]) -> None:
        count = sum(len(attempts.running) for attempts in self.attempts)
        if not in_range(count, words[2]):
            self._faults.append(f"{' '.join(words)} at {at}: got {count}")
        self._checked += 1

    def _check(self, client: Cloakroom, at: int, words: list[str]) -> None:
        call, _, want_result, want_time, want_requests = words
        purpose = f"{call}-{at}"
        try:
            if call == "page":
                named = client.name(ID, purpose=purpose) == "Ada"
            else:
                named = bool(client.resolve([ID], ["display_name"], purpose=purpose).subjects)
        except CloakroomError:
            named = False
        result = "names" if named else "none"
        took = self.clock.now - at
        count = self._requests[purpose]
        if result != want_result or not in_range(took, want_time) or not in_range(count, want_requests):
            self._faults.append(f"{' '.join(words)} at {at}: got {result} after {took} ms and {count} requests")
        self._checked += 1


class Attempts:
    """Stands in for the class whose threads make the requests."""

    has_outcome = False
    may_have_arrived = False

    def __init__(self, scenario: Scenario) -> None:
        self._scenario = scenario
        self.running: dict[Node, tuple[float, str]] = {}
        self.count = 0
        scenario.attempts.append(self)

    def start(self, node: Node, call: Call, *_: object) -> None:
        self.running[node] = self._scenario.receive(node, call)
        self.count += 1

    def next(self, timeout: float) -> tuple[Node, Answer | CloakroomError] | None:
        clock = self._scenario.clock
        clock.sleep_until(min([clock.now + 1000 * timeout, *(at for at, _ in self.running.values())]))
        for node, (at, kind) in self.running.items():
            if at <= clock.now:
                del self.running[node]
                return node, respond(kind)
        return None

    def abort(self) -> None:
        self.running.clear()


class Outages(unittest.TestCase):
    def test_the_shared_scenarios(self) -> None:
        for text in Path("testdata/outages.txt").read_text().split("\nscenario ")[1:]:
            name, _, lines = text.partition("\n")
            with self.subTest(name):
                self.assertEqual(Scenario(lines).run(), [])

    def faults_after_a_jump(self, jump: int, pages: str) -> list[str]:
        scenario = Scenario(f"nodes 0 loses\nnodes 10700 ok\npage 0 none 6000 2\npage 6100 none 1000 1\n{pages}")
        scenario.clock.start(8500, lambda: setattr(scenario.clock, "jump", jump))
        return scenario.run()

    def test_a_machine_that_was_suspended_forgets_a_hang(self) -> None:
        self.assertEqual(self.faults_after_a_jump(60_000, "page 10800 names 0 1"), [])

    def test_a_clock_that_is_set_back_does_not_delay_the_next_trial(self) -> None:
        self.assertEqual(self.faults_after_a_jump(-60_000, "page 10800 none 0 0\npage 11100 names 0 1"), [])
