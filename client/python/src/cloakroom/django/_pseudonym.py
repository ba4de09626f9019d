"""The pseudonym's column. It is the only code of ours that `bulk_create`, `values` and the serializers call."""

from collections.abc import Sequence
from typing import Any

from django.core.exceptions import FieldError
from django.core.serializers.base import SerializationError, Serializer
from django.db import models, router, transaction
from django.db.models.sql.compiler import SQLInsertCompiler

from ._instance import Person
from ._pending import check_not_moved
from ._stack import callers
from ._upsert import in_table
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
                _insert(compiler.connection.alias, compiler.query.objs, upsert=bool(compiler.query.on_conflict))
        return row.pseudonym

    def select_format(self, compiler: Any, sql: str, params: Any) -> Any:
        query = compiler.query
        has_no_columns = self.name in query.values_select and query.selected is None
        if has_no_columns and not query.subquery and issubclass(query.model, Person):
            raise FieldError(
                f"values() cannot return the personal fields of {query.model._meta.label}. Name the columns that you "
                "want, or read the instances."
            )
        return super().select_format(compiler, sql, params)

    @property
    def serialize(self) -> bool:
        """A serializer writes the pseudonym in place of the personal values, so it must not leave it out."""
        chosen = (serializer := running_serializer()) and serializer.selected_fields
        if chosen and self.name not in chosen and any(field.name in chosen for field in personal_fields(self.model)):
            raise SerializationError(
                f'A serializer cannot write the personal fields of {self.model._meta.label}. Add "pseudonym" to '
                "`fields`, which stands for them, or read the instances."
            )
        return self._serialize

    @serialize.setter
    def serialize(self, value: bool) -> None:
        self._serialize = value


def _insert(db: str, rows: Sequence[Person], upsert: bool = False) -> None:
    if not transaction.get_connection(db).in_atomic_block:
        raise transaction.TransactionManagementError("bulk_create() of people needs transaction.atomic().")
    nullable = [field.cloakroom_field for field in personal_fields(rows[0]) if field.null]
    for row in rows:
        row._detach_copy(db, None)
    conflicting = in_table(db, rows) if upsert else ()  # they keep their values, like columns outside update_fields
    for row in rows:
        if row.pseudonym and row._person() not in conflicting:
            row._store(db, None, insert=True)
    rows[0]._store_new(db, [row for row in rows if not row.pseudonym], insert=True)
    check_not_moved(db, rows[0], nullable if any(row.pseudonym for row in rows) else ())


def running_serializer() -> Any:
    return next((one for one in callers("serialize") if isinstance(one, Serializer)), None)
