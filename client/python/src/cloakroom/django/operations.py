"""Moves columns into Cloakroom, and back out."""

import functools
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from django.apps import apps as installed
from django.core.management import CommandError
from django.db import connections, migrations, models
from django.db.migrations.operations.base import Operation
from django.db.models.functions import Concat
from django.utils.text import capfirst

from .. import CloakroomError, Fields
from ._connection import batched, client, deposit_all, faults, read
from ._pending import CLAIM, UPDATE, PendingWrite, finish_all
from .fields import PersonalField, to_cloakroom

_BATCH_SIZE = 250  # a node with little locked memory takes bodies of 512 KiB
_MAX_PROBLEMS = 50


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
        steps: list[Any] = []
        for model in dict.fromkeys(change.model_name_lower for change in self.changes):
            old, new = (state.models[app_label, model].fields for state in (from_state, to_state))
            names = [change.name for change in self.changes if change.model_name_lower == model]
            entering = {n: new[n].cloakroom_field for n in names if isinstance(new[n], PersonalField)}
            leaving = {n: old[n].cloakroom_field for n in names if isinstance(old[n], PersonalField)}
            if renamed := entering.keys() & leaving.keys():
                raise CommandError(f"{model}.{min(renamed)} has another name in Cloakroom. Move it out, and in again.")
            for name in leaving:
                empty = new[name].clone()
                empty.null, empty._unique, empty.db_index = True, False, False
                steps += [migrations.RemoveField(model, name), migrations.AddField(model, name, empty)]
            for move, fields in (_move_out, leaving), (_check, entering), (_move_in, entering):
                if fields:
                    steps.append(migrations.RunPython(functools.partial(_run, move, (app_label, model), fields)))
            steps += [migrations.RemoveField(model, name) for name in entering]
            for name in (name for name in names if name not in entering):
                final = new[name].clone()
                if name in leaving and final.empty_strings_allowed and not final.null:
                    final.default = ""  # for the rows without a value
                steps.append(migrations.AlterField(model, name, final))
        migrations.SeparateDatabaseAndState(steps).database_forwards(app_label, schema_editor, from_state, to_state)

    database_backwards = database_forwards


def _run(move: Any, model: tuple[str, str], fields: Mapping[str, str], apps: Any, editor: Any) -> None:
    """Stop the migration if a row has a problem. Nothing is lost, because the transaction has not dropped anything."""
    db = editor.connection.alias
    rows = apps.get_model(*model)._base_manager.using(db).order_by("pk")
    finish_all(db)
    if problems := next(batched(move(rows, fields), _MAX_PROBLEMS), None):
        raise CommandError("\n".join([f"Nothing was moved. Correct these rows of {'.'.join(model)} first:", *problems]))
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
                yield f"{row.pk}: {result['problem']['title']}"
            else:
                row.pseudonym = result["id"]
        stored = [row for row, _ in batch if row.pseudonym]
        rows.bulk_update(stored, ["pseudonym"])
        PendingWrite.objects.using(rows.db).bulk_create(PendingWrite(person=r.pseudonym, action=CLAIM) for r in stored)
    # A later row takes over the unique value of an earlier one without an error, so read everybody back.
    for batch in _with_values(rows.exclude(pseudonym=None), fields):
        found = read((row.pseudonym for row, _ in batch), fields.values())
        for row, values in batch:
            for field in values.keys() - found.get(row.pseudonym, {}).keys():
                yield f"{row.pk}: another row has the same {field}, or the token or the purpose cannot read that field"
    _remove_names_from_admin_log(rows.model._meta, rows.db)


def _remove_names_from_admin_log(meta: Any, db: str) -> None:
    if not installed.is_installed("django.contrib.admin"):
        return
    entries = installed.get_model("admin", "LogEntry").objects.using(db)
    if entries.model._meta.db_table in connections[db].introspection.table_names():
        text = Concat(models.Value(f"{capfirst(meta.verbose_name)} "), "object_id", output_field=models.TextField())
        entries.filter(content_type__app_label=meta.app_label, content_type__model=meta.model_name).update(
            object_repr=text
        )


def _move_out(rows: Any, fields: Mapping[str, str]) -> Iterator[str]:
    """Fill the columns, and erase the values in Cloakroom after the commit."""
    for batch in batched(rows.iterator(), _BATCH_SIZE):
        found = read((row.pseudonym for row in batch if row.pseudonym), fields.values())
        for row in batch:
            if row.pseudonym and row.pseudonym not in found:
                yield f"{row.pk}: the person is erased, expired or restricted: delete the row, or empty its pseudonym"
            for name, stored in fields.items():
                setattr(row, name, found.get(row.pseudonym, {}).get(stored))
        rows.bulk_update(batch, fields)
        erasures = (PendingWrite(person=one, action=UPDATE, field=name) for one in found for name in found[one])
        PendingWrite.objects.using(rows.db).bulk_create(erasures)
