"""Finds what Django does not pass on: the query of a row, and the negation around a filter."""

import inspect
from collections.abc import Iterator
from typing import Any


def callers(method: str) -> Iterator[Any]:
    """Yield the objects whose method of this name is running in this thread, the innermost first."""
    frame = inspect.currentframe()
    while frame := frame and frame.f_back:
        if frame.f_code.co_name == method:
            yield frame.f_locals.get("self")
