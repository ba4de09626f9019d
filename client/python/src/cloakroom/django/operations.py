"""Moves columns into Cloakroom, and back out."""

import functools
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from django.apps import apps as installed
from django.core.management import CommandError
from django.db import connections, migrations, models
from django.db.migrations.operations.base import Operation
from django.db.models.functions import Concat

from .. import CloakroomError, Fields
from .._errors import hides_variables
from ._commit import finish_all
from ._connection import batched, check_may_write, client, deposit_all, faults, read
from ._pending import CLAIM, MOVED_OUT, PendingWrite, read_current
from .fields import PersonalField, from_cloakroom, to_cloakroom, too_long

_BATCH_SIZE = 250  # a node with little locked memory takes bodies of 512 KiB
_MAX_PROBLEMS = 50
_Moves = dict[str, dict[str, str]]  # by model and field, the name in Cloakroom


class MoveMigration(migrations.Migration):
    """The base class for what makemigrations writes after a change of `cloakroom_fields`. It can be reversed."""

    def __init__(self, name: str, app_label: str) -> None:
        super().__init__(name, app_label)
        self.dependencies.append(("cloakroom", "0001_initial"))
        changes = [op for op in self.operations if isinstance(op, migrations.AlterField)]
        last = [op for op in self.operations if isinstance(op, migrations.RemoveField) and op.name == "pseudonym"]
        end = self.operations.index(changes[-1]) if changes else 0
        others = [(i < end, op) for i, op in enumerate(self.operations) if op not in changes + last]
        before, after = ([op for early, op in others if early == wanted] for wanted in (True, False))
        self.operations = [*before, _Move(changes), *after, *last]


class _Move(Operation):
    """All AlterField operations of a migration. They run together, so that one request stores a person's values."""

    reduces_to_sql = False

    def __init__(self, changes: Sequence[Any]) -> None:
        self.changes = changes

    def describe(self) -> str:
        return "Move fields between the database and Cloakroom"

    def state_forwards(self, app_label: str, state: Any) -> None:
        for change in self.changes:
            change.state_forwards(app_label, state)

    def database_forwards(self, app_label: str, schema_editor: Any, from_state: Any, to_state: Any) -> None:
        entering: _Moves = {}
        leaving: _Moves = {}
        before, after = list[Any](), list[Any]()
        for model, name in dict.fromkeys((change.model_name_lower, change.name) for change in self.changes):
            old, new = (state.models[app_label, model].fields[name].clone() for state in (from_state, to_state))
            if isinstance(new, PersonalField):
                if isinstance(old, PersonalField):
                    raise CommandError(f"{model}.{name} has another name in Cloakroom. Move it out, and in again.")
                entering.setdefault(model, {})[name] = new.cloakroom_field
                after.append(migrations.RemoveField(model, name))
                continue
            if isinstance(old, PersonalField):
                leaving.setdefault(model, {})[name] = old.cloakroom_field
                empty = new.clone()
                empty.null, empty._unique, empty.db_index = True, False, False
                before += [migrations.RemoveField(model, name), migrations.AddField(model, name, empty)]
                if new.empty_strings_allowed and not new.null:
                    new.default = ""  # for the rows without a value
            after.append(migrations.AlterField(model, name, new))
        copy = migrations.RunPython(functools.partial(_copy, app_label, entering, leaving))
        steps = migrations.SeparateDatabaseAndState([*before, copy, *after])
        steps.database_forwards(app_label, schema_editor, from_state, to_state)

    database_backwards = database_forwards


@hides_variables
def _copy(app_label: str, entering: _Moves, leaving: _Moves, apps: Any, editor: Any) -> None:
    """Stop the migration if a row has a problem. Nothing is lost, because no column is dropped yet."""
    db = editor.connection.alias
    finish_all(db)
    if entering and PendingWrite.objects.using(db).filter(action=MOVED_OUT).exists():
        raise CommandError("Cloakroom still has values that have moved out. Run cloakroom_sync --erase-moved first.")
    for step, moves in (_move_out, leaving), (_check, entering), (_move_in, entering), (_verify, entering):
        for model, fields in moves.items():
            rows = apps.get_model(app_label, model)._base_manager.using(db).order_by("pk")
            if problems := next(batched(step(rows, fields), _MAX_PROBLEMS), None):
                raise CommandError("\n".join([f"Nothing was moved. Correct these rows of {model} first:", *problems]))
    for model in entering:
        _remove_names_from_admin_log(apps.get_model(app_label, model)._meta, db)
    editor.connection.check_constraints()  # PostgreSQL alters no table that has deferred checks


def _with_values(rows: Any, fields: Mapping[str, str]) -> Iterator[list[tuple[Any, Fields]]]:
    def values(row: Any) -> Fields:
        every = {to: to_cloakroom(row._meta.get_field(name), getattr(row, name)) for name, to in fields.items()}
        return {to: value for to, value in every.items() if value is not None}

    return batched(((row, found) for row in rows.iterator() if (found := values(row))), _BATCH_SIZE)


def _check(rows: Any, fields: Mapping[str, str]) -> Iterator[str]:
    """Find the usual problems before anybody is stored."""
    first: dict[str, dict[str, Any]] = {
        to: {} for name, to in fields.items() if rows.model._meta.get_field(name).unique
    }
    for batch in _with_values(rows, fields):
        check_may_write(rows.db)
        yield from (f"{batch[i][0].pk}: {field} {reason}" for i, field, reason in faults([v for _, v in batch]))
        for row, values in batch:
            for field in first.keys() & values.keys():
                if (other := first[field].setdefault(str(values[field]).lower(), row.pk)) != row.pk:
                    yield f"{row.pk}: row {other} has the same {field}"


def _move_in(rows: Any, fields: Mapping[str, str]) -> Iterator[str]:
    """Copy the columns, and yield a line for each row that fails."""
    for batch in _with_values(rows.exclude(pseudonym=None), fields):  # other fields have moved before
        for row, values in batch:
            try:
                client().update(row.pseudonym, values)
            except CloakroomError as error:
                if error.code not in ("value-taken", "erased", "not-found", "blocked"):
                    raise
                yield f"{row.pk}: {error}"
    for batch in _with_values(rows.filter(pseudonym=None), fields):
        results = deposit_all(values for _, values in batch)
        for (row, _), result in zip(batch, results, strict=True):
            if "problem" in result:
                yield f"{row.pk}: {result['problem']['title']}; a row of another table counts too"
            else:
                row.pseudonym = result["id"]
        stored = [row for row, _ in batch if row.pseudonym]
        rows.bulk_update(stored, ["pseudonym"])
        PendingWrite.objects.using(rows.db).bulk_create(PendingWrite(person=r.pseudonym, action=CLAIM) for r in stored)


def _verify(rows: Any, fields: Mapping[str, str]) -> Iterator[str]:
    """Read everybody back, because a later row takes over the unique value of an earlier one without an error."""
    for batch in _with_values(rows.exclude(pseudonym=None), fields):
        found = read((row.pseudonym for row, _ in batch), fields.values())
        for row, values in batch:
            for field in values.keys() - found.get(row.pseudonym, {}).keys():
                yield f"{row.pk}: a row of this or another table has the same {field}, or the purpose does not cover it"


def _move_out(rows: Any, fields: Mapping[str, str]) -> Iterator[str]:
    """Fill the columns. Only note the values for erasure, because this database may be a copy of the real one."""
    for batch in batched(rows.iterator(), _BATCH_SIZE):
        found = read_current(rows.db, [row.pseudonym for row in batch if row.pseudonym], list(fields.values()))
        # Only a claim tells a restricted person, whose values still exist, from an erased one.
        gone = client().claim_all(row.pseudonym for row in batch if row.pseudonym not in found).missing
        for row in batch:
            if row.pseudonym not in found and row.pseudonym not in gone:
                yield f"{row.pk}: the person cannot be read: lift their restriction"
            for name, stored in fields.items():
                field, value = row._meta.get_field(name), found.get(row.pseudonym, {}).get(stored)
                setattr(row, name, None if value is None else from_cloakroom(field, value))
                if too_long(field, value):
                    yield f"{row.pk}: {name} is longer than its max_length"
        rows.bulk_update(batch, fields)
        erasures = (PendingWrite(person=one, action=MOVED_OUT, field=name) for one in found for name in found[one])
        PendingWrite.objects.using(rows.db).bulk_create(erasures)


def _remove_names_from_admin_log(meta: Any, db: str) -> None:
    """The entries of related models can name a person too, and so can the messages about inlines."""
    if not installed.is_installed("django.contrib.admin"):
        return
    entries = installed.get_model("admin", "LogEntry").objects.using(db).order_by()
    if entries.model._meta.db_table not in connections[db].introspection.table_names():
        return
    for one in {meta, *(field.related_model._meta for field in meta.get_fields() if field.related_model)}:
        its = entries.filter(content_type__app_label=one.app_label, content_type__model=one.model_name)
        its.update(
            object_repr=Concat(models.Value(f"{one.object_name} "), "object_id", output_field=models.TextField())
        )
        for entry in its.filter(change_message__contains='"object": '):
            entry.change_message = re.sub(r'"object": "(\\.|[^"\\])*"', '"object": ""', entry.change_message)
            entry.save(update_fields=["change_message"])
