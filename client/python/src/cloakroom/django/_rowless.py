"""Records the people and values that a migration or `flush` leaves in Cloakroom, for cloakroom_sync to report."""

import warnings
from collections.abc import Iterable
from typing import Any
from uuid import UUID

from django.db import connections, models

from ._connection import batched, other_databases
from ._pending import NO_ROW, REMOVED, PendingWrite, has_outbox, with_rows
from .migrations._columns import column_names


def record(db: str, people: Iterable[UUID], action: str = NO_ROW, field: str = "") -> None:
    for some in batched(people, 1000):
        marks = [PendingWrite(person=person, action=action, field=field) for person in some]
        PendingWrite.objects.using(db).bulk_create(marks, ignore_conflicts=True)


def record_table(db: str, model: Any, field: str = "") -> None:
    """Record the people of a table that is about to lose its rows, or only this field of the schema."""
    if "pseudonym" not in column_names(connections[db], model._meta.db_table):
        return
    people = models.QuerySet(model, using=db).exclude(pseudonym=None).order_by().values_list("pseudonym", flat=True)
    if people.exists() and can_record(db, model):
        record(db, people.iterator(), REMOVED if field else NO_ROW, field)


def can_record(db: str, model: Any) -> bool:
    if has_outbox(db):
        return True
    text = f"The people of {model._meta.label} stay in Cloakroom, and the table that would record them is missing."
    warnings.warn(f"{text} Run migrate cloakroom, and cloakroom_sync.", RuntimeWarning, stacklevel=1)
    return False


def forget_those_with_rows(db: str) -> None:
    """Drop the records of the people whose row is back, or has moved to another table or database."""
    marks = PendingWrite.objects.using(db).filter(action=NO_ROW)
    for some in batched(list(marks.values_list("person", flat=True)), 1000):
        for where in db, *other_databases(db):
            marks.filter(person__in=with_rows(where, some)).delete()
