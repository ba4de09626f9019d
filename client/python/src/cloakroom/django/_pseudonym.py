"""The pseudonym's column. It is the only code of ours that `bulk_create`, `values` and the serializers call."""

import functools
import warnings
from collections.abc import Callable, Sequence
from typing import Any

from django.core.serializers.base import SerializationError, Serializer
from django.db import models, router, transaction
from django.db.models.sql.compiler import SQLInsertCompiler

from ._instance import Person
from ._pending import check_not_moved
from ._stack import callers
from .fields import personal_fields


class PseudonymField(models.UUIDField):
    """A table of history has a copy of this field, so its model need not be a `Person`."""

    def deconstruct(self) -> Any:
        name, _, args, kwargs = super().deconstruct()
        return name, "django.db.models.UUIDField", args, kwargs

    def clone(self) -> Any:
        return models.UUIDField(**self.deconstruct()[3])

    def pre_save(self, model_instance: Any, add: bool) -> Any:
        row = model_instance
        if isinstance(row, Person) and not row._saving:
            compiler: Any = next((one for one in callers("as_sql") if isinstance(one, SQLInsertCompiler)), None)
            if not compiler:
                _insert(row._state.db or router.db_for_write(type(row), instance=row), [row])
            elif row is compiler.query.objs[0]:
                if compiler.query.on_conflict:
                    _warn(
                        f"bulk_create() stores a person even if their {row._meta.label} conflicts with a row, and "
                        "that row keeps its personal values. Use update_or_create() or get_or_create()."
                    )
                _insert(compiler.connection.alias, compiler.query.objs)
        return row.pseudonym

    def select_format(self, compiler: Any, sql: str, params: Any) -> Any:
        query = compiler.query
        if self.name in query.values_select and query.selected is None and issubclass(query.model, Person):
            _warn(
                f"values() leaves out the personal fields of {query.model._meta.label}. Name the columns that you "
                "want, or read the instances."
            )
        return super().select_format(compiler, sql, params)

    @property
    def serialize(self) -> bool:
        """A serializer writes the pseudonym in place of the personal values, so it must not leave it out."""
        chosen = (serializer := _serializer()) and serializer.selected_fields
        if chosen and self.name not in chosen and any(field.name in chosen for field in personal_fields(self.model)):
            raise SerializationError(
                f'A serializer cannot write the personal fields of {self.model._meta.label}. Add "pseudonym" to '
                "`fields`, which stands for them, or read the instances."
            )
        return self._serialize

    @serialize.setter
    def serialize(self, value: bool) -> None:
        self._serialize = value


def warn_of_natural_keys(natural_key: Callable[[Any], Any]) -> Callable[[Any], Any]:
    @functools.wraps(natural_key)
    def call(row: Any) -> Any:
        key = natural_key(row)
        if _serializer() and any(f.name in vars(row) and vars(row)[f.name] in key for f in personal_fields(row)):
            _warn(f"The natural key of {row._meta.label} puts a personal value into the output. Use primary keys.")
        return key

    return call


def _insert(db: str, rows: Sequence[Person]) -> None:
    if not transaction.get_connection(db).in_atomic_block:
        raise transaction.TransactionManagementError("bulk_create() of people needs transaction.atomic().")
    nullable = [field.cloakroom_field for field in personal_fields(rows[0]) if field.null]
    for row in rows:
        row._check_may_replace()  # before an earlier row stores anything
    for row in rows:
        row._detach_copy(db, None)
        if row.pseudonym:
            row._store(db, None, insert=True)
    rows[0]._store_new(db, [row for row in rows if not row.pseudonym], insert=True)
    check_not_moved(db, rows[0], nullable if any(row.pseudonym for row in rows) else ())


def _serializer() -> Any:
    return next((one for one in callers("serialize") if isinstance(one, Serializer)), None)


def _warn(text: str) -> None:
    warnings.warn(text, RuntimeWarning, stacklevel=2)
