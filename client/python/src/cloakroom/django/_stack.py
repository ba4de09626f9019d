"""Finds what Django does not pass on, such as the query of a row, or the negation around a filter."""

import inspect
from collections.abc import Iterator
from types import FrameType
from typing import Any


def frames() -> Iterator[FrameType]:
    """Yield the running functions of this thread, the innermost first."""
    frame = inspect.currentframe()
    while frame := frame and frame.f_back:
        yield frame


def callers(method: str) -> Iterator[Any]:
    """Yield the objects whose method of this name is running in this thread, the innermost first."""
    for frame in frames():
        if frame.f_code.co_name == method:
            yield frame.f_locals.get("self")
