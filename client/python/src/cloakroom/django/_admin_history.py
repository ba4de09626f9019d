"""Keeps personal values out of the admin's history, where no erasure reaches them."""

import functools
from collections.abc import Callable
from numbers import Number
from types import SimpleNamespace
from typing import Any

from django.contrib.admin import ModelAdmin
from django.contrib.admin.models import LogEntry, LogEntryManager
from django.core.exceptions import ObjectDoesNotExist, ValidationError
from django.db import DatabaseError, models, transaction
from django.db.models.signals import pre_save

from ._instance import Person, labelled
from ._stack import callers


@functools.cache  # Django can call an app's ready() more than once
def extend_django() -> None:
    """Extend every admin, because the `__str__` of any model can read a person."""
    LogEntryManager.log_actions = _log_actions(LogEntryManager.log_actions)
    ModelAdmin.construct_change_message = _change_message(ModelAdmin.construct_change_message)
    pre_save.connect(_replace_text, LogEntry)


def _text_with_labels(row: Any, people: list[Person]) -> str:
    """Return the row's text with a label for each personal value. Add the people whom it names to the list."""
    if isinstance(row, Person):
        people.append(row)
        return str(row)
    names = [field.attname for field in row._meta.concrete_fields if field.attname in vars(row)]
    before = labelled.set(people)
    try:
        # A new instance has no related rows and no cached properties, which may hold values already.
        fresh = row._meta.model.from_db(row._state.db, names, [vars(row)[name] for name in names])
        vars(fresh).update(_annotated_numbers(row))
        return str(fresh)
    except Exception:  # a label is no date, for example
        return models.Model.__str__(row)
    finally:
        labelled.reset(before)


def _annotated_numbers(row: Any) -> dict[str, Any]:
    """Return what a query has counted or summed up. A cached property has an attribute in the class."""
    numbers = {name: value for name, value in vars(row).items() if isinstance(value, Number)}
    return {name: value for name, value in numbers.items() if not hasattr(type(row), name)}


class _Logged:
    """Stands for a row in Django's code that writes the history."""

    def __init__(self, row: Any) -> None:
        self._row = row
        self._meta = row._meta
        self.pk = row.pk

    def __str__(self) -> str:
        return _text_with_labels(self._row, [])


def _log_actions(original: Callable[..., Any]) -> Any:
    @functools.wraps(original)
    def log_actions(manager: Any, user_id: Any, queryset: Any, *args: Any, **kwargs: Any) -> Any:
        return original(manager, user_id, [_Logged(row) for row in queryset], *args, **kwargs)

    return log_actions


def _change_message(original: Callable[..., Any]) -> Any:
    @functools.wraps(original)
    def construct_change_message(admin: Any, request: Any, form: Any, formsets: Any, add: bool = False) -> Any:
        return original(admin, request, form, [_logged_formset(formset) for formset in formsets or ()], add)

    return construct_change_message


def _logged_formset(formset: Any) -> Any:
    return SimpleNamespace(
        forms=formset.forms,
        new_objects=[_Logged(row) for row in formset.new_objects],
        changed_objects=[(_Logged(row), fields) for row, fields in formset.changed_objects],
        deleted_objects=[_Logged(row) for row in formset.deleted_objects],
    )


def _replace_text(instance: Any, raw: bool, using: str, **_: Any) -> None:
    """An action can also create its entry itself, from `str(row)`."""
    if raw or any(callers("log_actions")):
        return
    if not instance.content_type or not instance.content_type.model_class():
        return
    try:
        with transaction.atomic(using):  # the model may have no table
            row = instance.get_edited_object()
    except (DatabaseError, ObjectDoesNotExist, ValidationError, ValueError):
        return
    people: list[Person] = []
    text = _text_with_labels(row, people)
    if people:
        instance.object_repr = text[:200]
