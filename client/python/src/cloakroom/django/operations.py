"""Moves columns into Cloakroom, and back out."""

import functools
import re
import unicodedata
import warnings
from collections.abc import Generator, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from itertools import chain
from typing import Any

from django.apps import apps as installed
from django.core.management import CommandError
from django.db import connections, migrations, models, transaction
from django.db.migrations.operations.base import Operation
from django.db.models.functions import Concat

from .. import CloakroomError, Fields
from .._errors import hides_variables
from ._actor import default_actor
from ._commit import finish_for_migration, principal
from ._connection import batched, check_may_write, client, deposit_all, faults, states
from ._pending import CLAIM, HAS_COLUMN, MOVED_OUT, PendingWrite, forget_columns, read_current, table_id
from .fields import PersonalField, from_cloakroom, same, to_cloakroom, too_long

_BATCH_SIZE = 250  # a node with little locked memory takes bodies of 512 KiB
_MAX_PROBLEMS = 50
_SAFE_CHANGES, _SAFE_READS = 1000, 500_000
_RAISE_BUDGET = "Unless you have done so, raise the budget with `cloakroom principals budget`, and run migrate again."
_UNREADABLE = {
    "erased": "the person is erased: delete the row, or empty these columns",
    "erasure-scheduled": "the person will be erased: delete the row, or cancel the erasure",
    "restricted": "the person cannot be read: lift their restriction",
}
_UNKNOWN = "the node does not have the person"
_TAKEN = "a row of another table counts too"
_HINTS = {
    _UNKNOWN: "Check that CLOAKROOM names the right node, and that it has not lost people in a restore. Only if you "
    "are sure that all of a person's values have expired, set the pseudonym of their row to NULL.",
    _TAKEN: "If you have restored the database from before an earlier move, the rows are right, and the node still has "
    "the people of that move. If it has nobody else, start it with new folders for its data and backups. Otherwise "
    "erase those people: see 'After a mistake or a restore' in docs/use/django.md.",
}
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

    def apply(self, project_state: Any, schema_editor: Any, collect_sql: bool = False) -> Any:
        _see_every_commit(schema_editor)
        return super().apply(project_state, schema_editor, collect_sql)

    def unapply(self, project_state: Any, schema_editor: Any, collect_sql: bool = False) -> Any:
        _see_every_commit(schema_editor)
        return super().unapply(project_state, schema_editor, collect_sql)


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
        atomic = transaction.atomic(schema_editor.connection.alias)  # MySQL's migrations have no transaction
        copy = migrations.RunPython(atomic(functools.partial(_copy, app_label, entering, leaving)))
        steps = migrations.SeparateDatabaseAndState([*before, copy, *after])
        connection = schema_editor.connection
        # The lock must last until the columns are dropped, even in a migration with `atomic = False`.
        lock = _lock_mysql(schema_editor) if connection.vendor == "mysql" else nullcontext()
        with atomic if connection.features.can_rollback_ddl else lock:
            _see_every_commit(schema_editor)
            steps.database_forwards(app_label, schema_editor, from_state, to_state)

    database_backwards = database_forwards


@hides_variables
@default_actor("migrate")
def _copy(app_label: str, entering: _Moves, leaving: _Moves, apps: Any, editor: Any) -> None:
    """Stop the migration if a row has a problem. Nothing is lost, because no column is dropped yet."""
    db = editor.connection.alias
    tables = {model: apps.get_model(app_label, model)._base_manager.using(db) for model in sorted(entering | leaving)}
    for rows in tables.values():
        _lock(rows, editor)
    finish_for_migration(db)
    if entering and PendingWrite.objects.using(db).filter(action=MOVED_OUT).exists():
        raise CommandError("Cloakroom still has values that have moved out. Run cloakroom_sync --erase-moved first.")
    _warn_of_budgets(tables, entering)
    steps = [(_move_out, leaving), *((step, entering) for step in (_check, _clear_outdated, _move_in))]
    for step, moves in (*steps, (_verify, entering), (_verify, leaving)):
        for model, fields in moves.items():
            try:
                problems = next(batched(step(tables[model].order_by("pk"), fields), _MAX_PROBLEMS), None)
            except CloakroomError as error:
                if error.code not in ("budget", "denied", "purpose"):
                    raise
                advice = f" {_RAISE_BUDGET}" if error.code == "budget" else ""
                raise CommandError(f"Nothing was moved: {error}.{advice}") from None
            if problems:
                hints = [hint for problem, hint in _HINTS.items() if any(problem in line for line in problems)]
                first = f"Nothing was moved. Correct these rows of {model} first:"
                raise CommandError("\n".join([first, *problems, *hints]))
    for model, fields in entering.items():
        forget_columns(db, tables[model].model, fields.values())
        _remove_names_from_admin_log(apps.get_model(app_label, model)._meta, db)
    if editor.connection.vendor != "mysql":
        editor.connection.check_constraints()  # PostgreSQL alters no table that has deferred checks


def _see_every_commit(editor: Any) -> None:
    """A snapshot would hide the rows that are committed while the move waits for its lock. This fails if one exists."""
    if editor.connection.vendor == "postgresql" and editor.connection.in_atomic_block:
        editor.execute("SET TRANSACTION ISOLATION LEVEL READ COMMITTED")


@contextmanager
def _lock_mysql(editor: Any) -> Generator[None]:
    """Only this lock outlasts ALTER TABLE. It takes every table, so that no writer keeps an earlier snapshot.

    Under it, MySQL refuses a table's alias, which Django uses in subqueries and in `check_constraints`.
    """
    tables = map(editor.quote_name, editor.connection.introspection.table_names())
    editor.execute("LOCK TABLES " + ", ".join(f"{table} WRITE" for table in tables), None)
    try:
        yield
    finally:
        editor.execute("UNLOCK TABLES")


def _lock(rows: Any, editor: Any) -> None:
    """Keep writers out until the commit. Otherwise an edit could come between the copy of a row and the drop."""
    if editor.connection.vendor == "postgresql":
        editor.execute(f"LOCK TABLE {editor.quote_name(rows.model._meta.db_table)}")
    else:
        PendingWrite.objects.using(rows.db).filter(pk=0).delete()  # takes SQLite's lock for writing


def _warn_of_budgets(tables: Mapping[str, Any], entering: _Moves) -> None:
    """A token cannot ask for its budgets, so this compares with the defaults."""
    changed = sum(tables[model].exclude(pseudonym=None).count() for model in entering)
    everybody = sum(rows.count() for rows in tables.values())
    for verb, people, budget in ("changes", changed, _SAFE_CHANGES), ("reads", everybody, _SAFE_READS):
        if people > budget:
            text = f"This move {verb} up to {people} people, and the default budget is {budget} an hour."
            warnings.warn(f"{text} {_RAISE_BUDGET}", RuntimeWarning, stacklevel=1)


def _values(row: Any, fields: Mapping[str, str]) -> Fields:
    every = {to: to_cloakroom(row._meta.get_field(name), getattr(row, name)) for name, to in fields.items()}
    return {to: value for to, value in every.items() if value is not None}


def _with_values(rows: Any, fields: Mapping[str, str]) -> Iterator[list[tuple[Any, Fields]]]:
    return batched(((row, found) for row in rows.iterator() if (found := _values(row, fields))), _BATCH_SIZE)


def _with_people(rows: Any, fields: Mapping[str, str]) -> Iterator[list[tuple[Any, Fields, str]]]:
    """Yield the rows that have a pseudonym, with their stored values, and with the reason if those cannot be read."""
    for batch in batched(rows.exclude(pseudonym=None).iterator(), _BATCH_SIZE):
        found = read_current(rows.db, [row.pseudonym for row in batch], list(fields.values()))
        missing = states(row.pseudonym for row in batch if row.pseudonym not in found)
        why = {person: _UNREADABLE.get(state, _UNKNOWN) for person, state in missing.items()}
        yield [(row, found.get(row.pseudonym, {}), why.get(row.pseudonym, "")) for row in batch]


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


def _clear_outdated(rows: Any, fields: Mapping[str, str]) -> Iterator[str]:
    """An interrupted move has written to the stored people, and their columns may have changed since."""
    for row, stored, why in chain.from_iterable(_with_people(rows, fields)):
        values = _values(row, fields)
        if why and values:
            yield f"{row.pk}: {why}"
        elif outdated := [name for name in stored if not same(stored[name], values.get(name))]:
            check_may_write(rows.db)
            yield from _update(row, dict.fromkeys(outdated))


def _update(row: Any, values: Fields) -> Iterator[str]:
    try:
        client().update(row.pseudonym, values)
    except CloakroomError as error:
        if error.code not in ("value-taken", "erased", "not-found", "blocked"):
            raise
        yield f"{row.pk}: {error}"


def _move_in(rows: Any, fields: Mapping[str, str]) -> Iterator[str]:
    """Copy the columns, and yield a line for each row that fails."""
    for batch in _with_values(rows.exclude(pseudonym=None), fields):  # other fields have moved before
        for row, values in batch:
            yield from _update(row, values)
    for batch in _with_values(rows.filter(pseudonym=None), fields):
        results = deposit_all(values for _, values in batch)
        for (row, _), result in zip(batch, results, strict=True):
            if "problem" in result:
                yield f"{row.pk}: {result['problem']['title']}; {_TAKEN}"
            else:
                row.pseudonym = result["id"]
        stored = [row for row, _ in batch if row.pseudonym]
        rows.bulk_update(stored, ["pseudonym"])
        claims = (PendingWrite(person=row.pseudonym, action=CLAIM, principal=principal()) for row in stored)
        PendingWrite.objects.using(rows.db).bulk_create(claims)


def _verify(rows: Any, fields: Mapping[str, str]) -> Iterator[str]:
    """Compare every row with its person. A later row takes over the unique value of an earlier one without an error."""
    for row, stored, why in chain.from_iterable(_with_people(rows, fields)):
        values = _values(row, fields)
        for name, to in fields.items():
            field, value = row._meta.get_field(name), stored.get(to)
            value = None if value is None else to_cloakroom(field, from_cloakroom(field, value))
            if value is None and to in values:
                why = why or f"a row of this or another table has the same {to}"
                yield f"{row.pk}: {why}"
            elif not _is_spelling(value, values.get(to)):
                yield f"{row.pk}: {name} differs from the value in Cloakroom, which something else has just changed"


def _is_spelling(stored: Any, given: Any) -> bool:
    """A node stores text in a normal form, and a phone number with its country's prefix."""
    if not isinstance(stored, str) or not isinstance(given, str):
        return stored == given
    one, other = (re.sub(r"\W", "", unicodedata.normalize("NFKC", text)).casefold() for text in (stored, given))
    return one == other or (stored[0] == "+" and one.isdigit() and (one[-4:] in other or not other.isascii()))


def _move_out(rows: Any, fields: Mapping[str, str]) -> Iterator[str]:
    """Fill the columns. Only note the values for erasure, because this database may be a copy of the real one."""
    pending = PendingWrite.objects.using(rows.db)
    for batch in _with_people(rows, fields):
        for row, stored, why in batch:
            if why not in ("", _UNREADABLE["erased"]):
                yield f"{row.pk}: {why}"
            for name, to in fields.items():
                field, value = row._meta.get_field(name), stored.get(to)
                setattr(row, name, None if value is None else from_cloakroom(field, value))
                if too_long(field, value):
                    yield f"{row.pk}: {name} is longer than its max_length"
        rows.bulk_update([row for row, _, _ in batch], fields)
        pending.bulk_create(PendingWrite(None, row.pseudonym, MOVED_OUT, to) for row, its, _ in batch for to in its)
    if rows.exists():
        marks = (PendingWrite(None, table_id(rows.model), HAS_COLUMN, to) for to in fields.values())
        pending.bulk_create(marks, ignore_conflicts=True)


def _remove_names_from_admin_log(meta: Any, db: str) -> None:
    """The entries of related models can name a person too, and so can the messages about inlines."""
    if not installed.is_installed("django.contrib.admin"):
        return
    entries = installed.get_model("admin", "LogEntry").objects.using(db).order_by()
    if entries.model._meta.db_table not in connections[db].introspection.table_names():
        return
    for one in {meta, *(field.related_model._meta for field in meta.get_fields() if field.related_model)}:
        its = entries.filter(content_type__app_label=one.app_label, content_type__model=one.model_name)
        its = entries.filter(content_type__in=[*its.values_list("content_type", flat=True)[:1]])  # see _lock_mysql
        its.update(
            object_repr=Concat(models.Value(f"{one.object_name} "), "object_id", output_field=models.TextField())
        )
        for entry in its.filter(change_message__contains='"object": '):
            entry.change_message = re.sub(r'"object": "(\\.|[^"\\])*"', '"object": ""', entry.change_message)
            entry.save(update_fields=["change_message"])
