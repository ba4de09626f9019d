"""Lets the historical models of migrations read and write personal values, and guards the operations on them."""

import copy
import functools
import warnings
from collections.abc import Iterable, Sequence
from typing import Any

from django.apps import apps
from django.core.management import CommandError
from django.db import migrations
from django.db.migrations.loader import MigrationLoader
from django.db.models import signals

from . import _rowless
from ._actor import default_actor
from ._connection import batched
from ._instance import Person, PersonOptions, add_attribute
from ._pending import forget_columns, has_outbox
from ._pseudonym import PseudonymField
from .fields import PersonalField, personal_fields

_CHANGES = migrations.AlterField, migrations.RenameField


class _HistoricalPerson(Person):
    _renews = False
    _has_outbox = False

    class Meta:  # pyright: ignore[reportIncompatibleVariableOverride]
        abstract = True

    def _values_to_save(self, db: str, fields: Iterable[PersonalField], insert: bool, raw: bool) -> dict[str, Any]:
        values = super()._values_to_save(db, fields, insert, raw)
        if not self._has_outbox and any(value is not None for value in values.values()):
            if not has_outbox(db):
                raise CommandError(
                    'This migration saves personal values: add the dependency ("cloakroom", "0001_initial").'
                )
            type(self)._has_outbox = True
        return values


del _HistoricalPerson.Meta


def prepare(sender: Any, **_: Any) -> None:
    """Make a historical model a `Person`. Its fields have no type, so they behave like those of today's models."""
    if sender.__module__ != "__fake__":
        return
    meta = sender._meta
    own = [field for field in meta.local_fields if isinstance(field, PersonalField)]
    if own and (pseudonym := next((field for field in meta.local_fields if field.name == "pseudonym"), None)):
        if not issubclass(sender, Person):
            sender.__bases__ = _HistoricalPerson, *sender.__bases__
        pseudonym.__class__ = PseudonymField
        for field in own:
            field.typed = typed = copy.copy(_todays_field(meta.label_lower, field))
            typed.name, typed.attname, typed.model = field.name, field.name, sender
            add_attribute(sender, typed, typed.descriptor_class(typed))
    if issubclass(sender, Person):
        meta.__class__ = PersonOptions
        if meta.concrete_model is meta.get_field("pseudonym").model:  # a child table sends its parent's signal too
            signals.pre_delete.connect(_record_deletion, sender)


def _todays_field(label: str, field: PersonalField) -> Any:
    """Return the model's field that has the same name in Cloakroom, or else one that leaves the values as they are."""
    labels = {label} if label in (model._meta.label_lower for model in apps.get_models()) else _later_labels(label)
    todays = (one for model in apps.get_models() if model._meta.label_lower in labels for one in personal_fields(model))
    untyped = field.clone()
    untyped.default = ""
    return next((one for one in todays if one.cloakroom_field == field.cloakroom_field), untyped)


@functools.cache
def _later_labels(label: str) -> set[str]:
    """Return the labels that the app's migrations give to a model by renaming it."""
    labels = {label}
    for (app, _), migration in sorted(MigrationLoader(None).disk_migrations.items()):
        for operation in migration.operations:
            if isinstance(operation, migrations.RenameModel) and f"{app}.{operation.old_name_lower}" in labels:
                labels.add(f"{app}.{operation.new_name_lower}")
    return labels


def _record_deletion(instance: Any, using: str, **_: Any) -> None:
    if not isinstance(instance, _HistoricalPerson):  # a signal knows its sender by an id, which a later class can get
        return
    people = [person for person in instance._lock(using) if person]
    if people and _rowless.can_record(using, type(instance)):
        _rowless.record(using, people)


def guard(plan: Sequence[Any] = (), **_: Any) -> None:
    """Adapt the operations that `migrate` is about to run."""
    for migration, backwards in plan:
        removals = (
            (migrations.AddField, migrations.CreateModel)
            if backwards
            else (migrations.RemoveField, migrations.DeleteModel)
        )
        reduced: set[str] = set()
        migration.operations = [
            _guarded(op, reduced) if isinstance(op, _CHANGES + removals) else op for op in migration.operations
        ]
        added = [op for op in migration.operations if isinstance(op, migrations.AddField)]
        if not backwards and (added := [op for op in added if isinstance(op.field, PersonalField)]):
            migration.operations.append(
                migrations.RunPython(functools.partial(_fill_defaults, migration.app_label, added))
            )


def _guarded(operation: Any, reduced: set[str]) -> Any:
    guarded = copy.copy(operation)
    guarded.database_forwards = functools.partial(_run, operation, operation.database_forwards, reduced)
    guarded.database_backwards = functools.partial(_run, operation, operation.database_backwards, reduced)
    return guarded


def _run(operation: Any, run: Any, reduced: set[str], app_label: str, editor: Any, before: Any, after: Any) -> None:
    """`reduced` has the models that have lost a personal field earlier in the same migration."""
    model = getattr(operation, "model_name_lower", None) or operation.name_lower
    names = getattr(operation, "old_name", operation.name), getattr(operation, "new_name", None)
    fields = [
        item
        for state in (before, after)
        if (one := state.models.get((app_label, model)))
        for item in one.fields.items()
    ]
    personal = {name: field.cloakroom_field for name, field in fields if isinstance(field, PersonalField)}
    is_personal = not personal.keys().isdisjoint(names)
    if isinstance(operation, migrations.RenameField):
        if is_personal:
            return  # the field has no column
    elif isinstance(operation, migrations.AlterField):
        if is_personal:
            raise CommandError(
                f"{model}.{operation.name} moves into or out of Cloakroom, so the base class of its migration must be "
                "cloakroom.django.operations.MoveMigration."
            )
    elif isinstance(operation, migrations.CreateModel | migrations.DeleteModel) or operation.name == "pseudonym":
        if personal or model in reduced:
            _record_table(before.apps.get_model(app_label, model), editor)
    elif is_personal:
        reduced.add(model)
        _record_table(before.apps.get_model(app_label, model), editor, personal[operation.name])
    run(app_label, editor, before, after)


def _record_table(model: Any, editor: Any, field: str = "") -> None:
    db = editor.connection.alias
    has_pseudonym = any(one.name == "pseudonym" for one in model._meta.fields)
    if has_pseudonym and migrations.RunSQL("").allow_migrate_model(db, model):
        _rowless.record_table(db, model, field)


@default_actor("migrate")
def _fill_defaults(app_label: str, added: Sequence[Any], historical: Any, editor: Any) -> None:
    """Give the existing rows the default of a new field, as a column would. People who cannot be read get none."""
    for operation in added:
        if (rows := _rows(historical, app_label, operation.model_name_lower, editor)) is None:
            continue
        field = next((one for one in personal_fields(rows.model) if one.name == operation.name), None)
        if has_outbox(rows.db):
            forget_columns(rows.db, rows.model, [operation.field.cloakroom_field])
        if field and field.has_default() and (default := field.get_default()) not in (None, ""):
            if (count := rows.count()) > 1000:
                text = f"{count} people get the default of {field}, one by one. Each counts against the change budget."
                warnings.warn(text, RuntimeWarning, stacklevel=1)
            for some in batched(rows.order_by("pk").iterator(), 1000):
                for row in some:
                    getattr(row, field.name)
                    if row._stored[field.name] is None and not row._unknown:
                        setattr(row, field.name, default)
                        row.save(using=rows.db, update_fields=[field.name])
            editor.connection.check_constraints()  # PostgreSQL alters no table that has deferred checks


def _rows(historical: Any, app_label: str, name: str, editor: Any) -> Any:
    """Return the rows of a historical model, or None if it has no people in this database."""
    model, db = historical.all_models[app_label].get(name), editor.connection.alias
    if not model or not issubclass(model, Person) or not migrations.RunSQL("").allow_migrate_model(db, model):
        return None
    return model._base_manager.using(db)
