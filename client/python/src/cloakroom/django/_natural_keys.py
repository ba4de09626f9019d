"""Keeps natural keys with a personal value out of dumps."""

import copy
import functools
import inspect
from collections.abc import Callable
from typing import Any

from django.apps import apps
from django.core.serializers.base import SerializationError

from ._pseudonym import running_serializer
from .fields import personal_fields


@functools.cache  # ready() can run again
def guard_all() -> None:
    """A model without personal fields can still have those of a related row in its key."""
    for model in apps.get_models():
        guard_model(model)


def guard_model(model: Any) -> None:
    if inspect.isfunction(inspect.getattr_static(model, "natural_key", None)):  # not a property or a column
        model.natural_key = guard(model.natural_key)


def guard(natural_key: Callable[..., Any]) -> Callable[..., Any]:
    """A key can spell a value in any way, so it counts which fields the method reads."""

    @functools.wraps(natural_key)
    def call(row: Any, *args: Any, **kwargs: Any) -> Any:
        if not running_serializer():
            return natural_key(row, *args, **kwargs)
        unread = _without_values(row, {})
        key = natural_key(unread, *args, **kwargs)
        if _has_values(unread, set()):
            raise SerializationError(
                f"The natural key of {row._meta.label} would put a personal value into the output. Leave out "
                "--natural-foreign or use_natural_foreign_keys, or make the key of the pseudonym."
            )
        return key

    return call


def _without_values(row: Any, copies: dict[int, Any]) -> Any:
    """Copy a row and the related rows that it has loaded, as if nobody had read their personal fields."""
    if row is None:
        return None
    if id(row) not in copies:
        unread = copy.copy(row)
        copies[id(row)] = unread
        for field in personal_fields(row):
            vars(unread).pop(field.name, None)
        related = row._state.fields_cache
        unread._state.fields_cache = {name: _without_values(other, copies) for name, other in related.items()}
    return copies[id(row)]


def _has_values(row: Any, seen: set[int]) -> bool:
    if row is None or id(row) in seen:
        return False
    seen.add(id(row))
    if any(field.name in vars(row) for field in personal_fields(row)):
        return True
    return any(_has_values(other, seen) for other in row._state.fields_cache.values())
