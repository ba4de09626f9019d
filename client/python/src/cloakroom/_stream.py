"""Parses the stream of /v1/events."""

import io
import json
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

_MAX_LINE = 1 << 20


class Moment(NamedTuple):
    """A time on two clocks: one stops while the machine sleeps, and the other can be set."""

    monotonic: float
    wall: float


def now() -> Moment:
    return Moment(time.monotonic(), time.time())


@dataclass(frozen=True)
class Event:
    cursor: str | None = None
    reset: bool = False
    lease: float = 0
    ids: Sequence[str] = ()
    known: Moment | None = None
    """Every erasure before this time has been reported."""


def read_events(stream: io.BufferedIOBase, begun: Moment) -> Iterator[Event]:
    """Parse server-sent events as the server writes them, with one line of data each.

    A line that is cut off or too long ends the stream. `begun` is from before the request was sent.
    """
    message: dict[str, str] = {}
    while (line := stream.readline(_MAX_LINE)).endswith(b"\n"):
        field, _, value = line.decode().partition(":")
        if field in ("event", "id", "data"):
            message[field] = value.strip()
        elif line.isspace():
            if "event" in message:
                yield _to_event(message, begun)
            message = {}


def _to_event(message: dict[str, str], begun: Moment) -> Event:
    data = json.loads(message["data"])
    arrived = now()
    elapsed, by_wall = arrived.monotonic - begun.monotonic, arrived.wall - begun.wall
    if by_wall > elapsed + 1:
        raise ValueError("the machine slept")
    known = None
    if "at_ms" in data:
        # Counted from `begun`, a delayed event never seems newer than it is.
        age = max(max(elapsed, by_wall) - data["at_ms"] / 1000, 0)
        known = Moment(arrived.monotonic - age, arrived.wall - age)
    ids = [*data.get("erased", ()), *data.get("changed", ())]
    return Event(message.get("id"), message["event"] == "reset", data.get("lease_ms", 0) / 1000, ids, known)
