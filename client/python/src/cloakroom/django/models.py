"""The base class of a model whose rows are people."""

from collections.abc import Iterable, Mapping, Sequence
from types import MappingProxyType
from typing import Any, ClassVar
from uuid import UUID

from django.core.exceptions import ImproperlyConfigured, ValidationError
from django.db import DataError, models, router, transaction
from django.db.models import signals
from django.db.models.options import Options
from django.utils.text import capfirst

from .. import CloakroomError, Fields, label
from . import _pending, _save
from ._batch import Batch, join
from ._connection import faults
from .fields import PersonalField, make_personal, personal_fields, to_cloakroom, too_long


class _Attribute:
    """Reads a value into the instance's `__dict__`, where assignments go too."""

    def __init__(self, field: PersonalField) -> None:
        self.field = field

    def __get__(self, row: "PersonModel | None", owner: type | None = None) -> Any:
        if row is None:
            return self
        field = self.field
        if row._state.adding and not row.pseudonym:
            value = field.get_default()
        else:
            value = field.from_cloakroom((row._read() or {}).get(field.cloakroom_field))
            row._stored = {**row._stored, field.name: to_cloakroom(field, value)}
        return row.__dict__.setdefault(field.name, value)


class _PseudonymField(models.UUIDField):
    def deconstruct(self) -> Any:
        name, _, args, kwargs = super().deconstruct()
        return name, "django.db.models.UUIDField", args, kwargs

    def clone(self) -> Any:
        return models.UUIDField(**self.deconstruct()[3])

    def pre_save(self, model_instance: Any, add: bool) -> Any:
        """This is the only code of ours that `bulk_create` calls."""
        row = model_instance
        if not row._saving:
            db = row._state.db or router.db_for_write(type(row), instance=row)
            if not transaction.get_connection(db).in_atomic_block:
                raise transaction.TransactionManagementError("bulk_create() of people needs transaction.atomic().")
            if not row._store(db) and row.pseudonym:
                _pending.add(db, row._person(), _pending.CLAIM)
        return row.pseudonym


class PersonModel(models.Model):
    """A model whose fields in `cloakroom_fields` are in Cloakroom. Its table has a pseudonym in their place."""

    cloakroom_fields: ClassVar[Mapping[str, str] | Sequence[str]] = ()
    """The names of fields. A dict also gives each one's name in Cloakroom's schema."""

    pseudonym = _PseudonymField(null=True, blank=True, unique=True, editable=False)

    _batch: Batch | None = None
    _stored: Fields = MappingProxyType({})  # what Cloakroom is known to have, by attribute
    _update_fields: frozenset[str] | None = None
    _saving = False
    _origin: UUID | None = None  # the person of the row that this instance was read from or saved to

    class Meta:
        abstract = True

    def __str__(self) -> str:
        """Return a label without a name, because logs and the admin's history keep it."""
        return label(self.pseudonym, str(capfirst(self._meta.verbose_name)))

    def get_display_name(self) -> str:
        """Return what the model's own `__str__` gives. Return the label if the person cannot be read."""
        try:
            if not (self._batch and self._batch.failed) and self._read():
                return self._own_str().strip() or str(self)
        except CloakroomError as error:
            _pending.log.warning("cloakroom: %s", error)
            if self._batch:
                self._batch.failed = True  # the other rows must not each wait for a timeout
        return str(self)

    def _own_str(self) -> str:
        return str(getattr(self, personal_fields(self)[0].name))

    @classmethod
    def from_db(cls, db: Any, field_names: Any, values: Any) -> Any:
        row = super().from_db(db, field_names, values)
        if person := vars(row).get("pseudonym"):
            row._batch, row._origin = join(db, cls, field_names, person), person
        return row

    def refresh_from_db(
        self, using: Any = None, fields: Iterable[str] | None = None, *args: Any, **kwargs: Any
    ) -> None:
        names = {field.name for field in personal_fields(self)}
        if fields is not None:
            asked = set(fields)
            names &= asked
            fields = asked - names | ({"pseudonym"} if names else set())
        super().refresh_from_db(using, fields, *args, **kwargs)
        for name in names:
            self.__dict__.pop(name, None)
            self._batch, self._stored = None, {n: v for n, v in self._stored.items() if n != name}

    def __getstate__(self) -> dict[str, Any]:
        """Leave out the stored values, so that no cache or task queue keeps them."""
        stored = {field.name for field in personal_fields(self)} - {field.name for field in self._changes()}
        left_out = stored | {"_batch", "_stored"}
        return {name: value for name, value in super().__getstate__().items() if name not in left_out}

    def clean_fields(self, exclude: Any = None) -> None:
        """Also check the changed values against Cloakroom's schema."""
        errors: dict[str, Any] = {}
        try:
            super().clean_fields(exclude)
        except ValidationError as error:
            errors = error.update_error_dict(errors)
        skipped = {*errors, *(exclude or ())}
        changes = {f: value for f, value in self._changes().items() if value is not None and f.name not in skipped}
        values = {field.cloakroom_field: value for field, value in changes.items()}
        reasons = {name: reason for _, name, reason in faults([values])} if values else {}
        if changes and self.pseudonym and self._read() is None:
            reasons = dict.fromkeys(values, "cannot be saved, because the person is erased or restricted")
        for field in changes:
            if reason := reasons.get(field.cloakroom_field):
                errors[field.name] = [ValidationError(f"This value {reason}.", code="invalid")]
        if errors:
            raise ValidationError(errors)

    def validate_unique(self, exclude: Any = None) -> None:
        changed = {field for field, value in self._changes().items() if value is not None}
        super().validate_unique({*(exclude or ()), *(f.name for f in personal_fields(self) if f not in changed)})

    def save(self, *args: Any, update_fields: Iterable[str] | None = None, **kwargs: Any) -> None:
        if update_fields is not None:
            self._update_fields = asked = frozenset(update_fields)
            personal = asked & {field.name for field in personal_fields(self)}
            update_fields = asked - personal | ({"pseudonym"} if personal else set())
        try:
            super().save(*args, update_fields=update_fields, **kwargs)
        finally:
            self._update_fields = None

    def save_base(self, *args: Any, update_fields: Any = None, **kwargs: Any) -> None:
        """Let the receivers of signals see the personal fields too."""
        super().save_base(
            *args, update_fields=update_fields and update_fields | (self._update_fields or set()), **kwargs
        )

    def _save_table(
        self,
        raw: bool = False,
        cls: Any = None,
        force_insert: Any = False,
        force_update: bool = False,
        using: Any = None,
        update_fields: Any = None,
    ) -> bool:
        """Unlike `save`, this also runs for fixtures, and after the receivers of `pre_save`."""
        if cls is not self._meta.get_field("pseudonym").model:
            return super()._save_table(raw, cls, force_insert, force_update, using, update_fields)
        copied = self._origin and (self.pk is None or self._state.adding)
        if copied and self._person() in (None, self._origin):  # a copy of a row is a new person
            self.pseudonym = self._origin
            for field in personal_fields(self):
                getattr(self, field.name)
            self.pseudonym = None
        with transaction.atomic(using, savepoint=False):
            if not self.pseudonym and self.pk is not None:  # a fixture or an old instance must not replace a person
                rows = cls._base_manager.using(using).select_for_update().filter(pk=self.pk).order_by()
                self.pseudonym = next(iter(rows.values_list("pseudonym", flat=True)), None)
            created, self._saving = self._store(using), True
            try:
                updated = super()._save_table(raw, cls, force_insert, force_update, using, update_fields)
            finally:
                self._saving = False
            if not updated and not created and (person := self._person()):  # after a rollback or a browser's sign-up
                _pending.add(using, person, _pending.CLAIM)
        self._origin = self._person()
        return updated

    def _store(self, db: str) -> bool:
        """Write the changed values. Return True if they made a new person."""
        person = self._person()
        changes = self._changes()
        if not person:
            changes = {field: to_cloakroom(field, getattr(self, field.name)) for field in personal_fields(self)}
        if self._update_fields is not None:
            changes = {field: value for field, value in changes.items() if field.name in self._update_fields}
        if not changes:
            return False
        if long := [field for field, value in changes.items() if too_long(field, value)]:
            raise DataError(f"The value of {long[0]} is longer than its max_length.")
        values = {field.cloakroom_field: value for field, value in changes.items()}
        model = self._meta.get_field("pseudonym").model
        if person:
            _save.update(db, model, person, values)
        else:
            self.pseudonym = _save.create(db, model, values)
        # The values count as changed until the commit, so that saving again after a rollback writes them again.
        saved = {field.name: value for field, value in changes.items()}
        self._batch, self._stored = None, {name: value for name, value in self._stored.items() if name not in saved}
        transaction.on_commit(lambda: setattr(self, "_stored", {**self._stored, **saved}), db)
        return not person

    def _changes(self) -> dict[PersonalField, Any]:
        values = {f: to_cloakroom(f, vars(self)[f.name]) for f in personal_fields(self) if f.name in vars(self)}
        return {f: value for f, value in values.items() if f.name not in self._stored or self._stored[f.name] != value}

    def _person(self) -> UUID | None:
        return UUID(str(self.pseudonym)) if self.pseudonym else None

    def _read(self) -> Fields | None:
        self._batch = self._batch or Batch()
        person, db = self._person(), self._state.db or router.db_for_read(type(self))
        return self._batch.get(db, type(self), person) if person else None


del PersonModel.Meta  # so that a model without a Meta still inherits that of its other bases


class _Options(Options):
    """Lists a personal field once. It is local, for migrations, and also private, for forms."""

    def _get_fields(self, *args: Any, **kwargs: Any) -> Any:
        return tuple(dict.fromkeys(super()._get_fields(*args, **kwargs)))


def _prepare(sender: Any, **_: Any) -> None:
    if not issubclass(sender, PersonModel):
        return
    declared, table = sender.cloakroom_fields, sender._meta.get_field("pseudonym").model
    names = declared if isinstance(declared, Mapping) else {name: name for name in declared}
    if not names:
        raise ImproperlyConfigured(f"{sender._meta.label} needs cloakroom_fields.")
    if indexed := names.keys() & _indexed(sender):
        raise ImproperlyConfigured(
            f"{sender._meta.label}.{min(indexed)} is in Cloakroom: remove its index or constraint."
        )
    for name, cloakroom_field in names.items():
        field = sender._meta.get_field(name)
        if field.primary_key or field.is_relation or field.model is not table or isinstance(field, models.FileField):
            raise ImproperlyConfigured(f"{field} cannot be in Cloakroom: it is a key, a file, or in another table.")
        if sender is table:
            make_personal(field, cloakroom_field)
            setattr(sender, name, _Attribute(field))
        sender._meta.private_fields.append(field)
    sender._meta.__class__ = _Options
    sender._meta._expire_cache()
    if sender.__str__ is PersonModel.__str__:  # the model's own may come later among the bases, as AbstractUser's does
        later = sender.__mro__[sender.__mro__.index(PersonModel) + 1 :]
        own = next(vars(base)["__str__"] for base in later if "__str__" in vars(base))
        if sender is table and own is not models.Model.__str__:
            sender._own_str = own
    else:
        sender._own_str, sender.__str__ = sender.__str__, PersonModel.__str__
    if sender._meta.concrete_model is table:  # a child table's delete sends the parent's signal too
        signals.pre_delete.connect(_erase, sender)


def _indexed(model: Any) -> set[str]:
    """Return the names of the fields in the model's indexes and constraints."""
    names = {name for together in model._meta.unique_together for name in together}
    for rule in (*model._meta.indexes, *model._meta.constraints):
        names.update(name.lstrip("-") for name in getattr(rule, "fields", ()))
        for expression in (*getattr(rule, "expressions", ()), getattr(rule, "condition", None)):
            names.update(path[0] for path in model._get_expr_references(expression))
    return names


def _erase(instance: PersonModel, using: str, **_: Any) -> None:
    if person := instance._person():
        instance._read()  # a deleted instance keeps its values, such as the address for a last mail
        _pending.add(using, person, _pending.ERASE)


signals.class_prepared.connect(_prepare)
