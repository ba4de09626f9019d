"""Refuses a `bulk_create` that ignores or updates conflicts, if it leaves a person without a row."""

import functools
from collections.abc import Sequence
from typing import Any
from uuid import UUID

from django.db import IntegrityError, models, transaction
from django.db.models.sql.compiler import SQLInsertCompiler

from ._instance import Person

_REMEDY = "Use update_or_create() or get_or_create()."


@functools.cache  # ready() can run again
def guard_inserts() -> None:
    """Only the database knows what conflicts, and Django calls no field after an INSERT."""
    original = SQLInsertCompiler.execute_sql

    @functools.wraps(original)
    def execute_sql(compiler: Any, *args: Any, **kwargs: Any) -> Any:
        query = compiler.query
        if not query.on_conflict or not issubclass(query.model, Person):
            return original(compiler, *args, **kwargs)
        db = compiler.connection.alias
        label = query.model._meta.label
        with transaction.mark_for_rollback_on_error(db):
            if any(field.name == "pseudonym" for field in query.update_fields):
                raise IntegrityError(
                    f'A {label} would lose its person. Take "pseudonym" out of update_fields. {_REMEDY}'
                )
            result = original(compiler, *args, **kwargs)
            people = {row._person() for row in query.objs if row.pseudonym}
            if people - in_table(db, query.objs):
                raise IntegrityError(f"A {label} conflicts with a row, and its person would have no row. {_REMEDY}")
        return result

    SQLInsertCompiler.execute_sql = execute_sql


def in_table(db: str, rows: Sequence[Person]) -> set[UUID]:
    """Return the people of these instances who have a row."""
    people = [row._person() for row in rows if row.pseudonym]
    found = models.QuerySet(type(rows[0]), using=db).filter(pseudonym__in=people)
    return set(found.order_by().values_list("pseudonym", flat=True))
