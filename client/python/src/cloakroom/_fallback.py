"""Marks the reads of a caller that can show labels, which is better than to wait for the end of an outage."""

from collections.abc import Generator
from contextlib import contextmanager
from contextvars import ContextVar

has_fallback = ContextVar("cloakroom_has_fallback", default=False)


@contextmanager
def with_fallback() -> Generator[None, None, None]:
    before = has_fallback.set(True)
    try:
        yield
    finally:
        has_fallback.reset(before)
