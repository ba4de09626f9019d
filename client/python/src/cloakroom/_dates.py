"""Converts between `date` and the text that a date field stores."""

from collections.abc import Sequence
from contextlib import suppress
from datetime import date, datetime
from typing import TypeVar

from ._types import Fields, Id

_T = TypeVar("_T")


def to_text(value: _T) -> _T | str:
    """Convert a date. Leave a datetime, because its day depends on a time zone."""
    return value.isoformat() if isinstance(value, date) and not isinstance(value, datetime) else value


def parse_dates(people: dict[Id, Fields], names: Sequence[str]) -> None:
    """Replace the texts of these fields by dates. A masked value stays text."""
    for name in names:
        for id, fields in people.items():
            with suppress(KeyError, TypeError, ValueError):
                people[id] = {**fields, name: date.fromisoformat(fields[name])}
