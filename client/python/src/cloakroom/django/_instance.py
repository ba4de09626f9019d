"""How an instance reads, saves and copies its personal values."""

import copy
import pickle
from collections.abc import Collection, Iterable, Sequence
from contextvars import ContextVar
from types import MappingProxyType
from typing import Any
from uuid import UUID

from django.core.exceptions import ValidationError
from django.db import DataError, IntegrityError, NotSupportedError, connections, models, router, transaction
from django.db.models.options import Options
from django.utils.text import capfirst

from .. import CloakroomError, Fields, label
from .._errors import hides_variables
from .._fallback import with_fallback
from . import _commit, _pending, _save, _withheld
from ._batch import Batch, Snapshot, batch_of
from ._connection import WITHHELD, BadInputError, client, faults
from .fields import PersonalField, personal_fields, same, to_cloakroom, too_long

labelled = ContextVar[list["Person"] | None]("cloakroom_labelled", default=None)
"""While it has a list, reading a value gives the person's label, and adds the person to the list."""


class _Attribute:
    """Reads a value into the instance's `__dict__`, where assignments go too."""

    def __init__(self, field: PersonalField, own: Any) -> None:
        self.field, self.own = field, own

    def __get__(self, row: "Person | None", owner: type | None = None) -> Any:
        if row is None:
            return self
        if self.field.name not in vars(row):
            if row._shows_label():
                return str(row)
            row._load(self.field)
        if self.field.name not in vars(row):  # it is withheld
            if not _withheld.is_skipped():
                raise _withheld.refusal(self.field)
            return self.field.from_cloakroom(None)
        return self.own.__get__(row, owner)


class _ConvertingAttribute(_Attribute):
    """For a field whose own descriptor converts what is assigned."""

    def __set__(self, row: "Person", value: Any) -> None:
        self.own.__set__(row, value)


def add_attribute(model: Any, field: PersonalField, own: Any) -> None:
    """Make the field's value an attribute of the model. `own` is the descriptor that a column would have."""
    setattr(model, field.name, (_ConvertingAttribute if hasattr(own, "__set__") else _Attribute)(field, own))


class Person(models.Model):
    """The methods of a PersonModel. It has no field, so that the models of migrations can inherit from it too."""

    pseudonym: Any
    _is_person = True
    _renews = True  # a save restarts the retention of the values that it does not change
    _batch: Batch | None = None
    _snapshot: Snapshot | None = None
    _stored: Fields = MappingProxyType({})  # what was read or saved last, by attribute
    _unknown: frozenset[str] = frozenset()  # the attributes that are empty because the person could not be read
    _own_str: Any = None  # the `__str__` that the application wrote
    _saves_all = False  # any update_fields come from only() or defer(), and lack the personal fields
    _saving = False
    _origin: UUID | None = None  # the person of the row that this instance was read from or saved to

    class Meta:
        abstract = True

    def __str__(self) -> str:
        """Return a label without a name, because logs and the admin's history keep it."""
        return label(self.pseudonym, str(capfirst(self._meta.verbose_name)))

    def get_display_name(self) -> str:
        """Return what the model's own `__str__` gives. Return the label if it has none, or cannot read its values."""
        if not self._own_str or self._shows_label():
            return str(self)
        try:
            failed = self._batch and self._batch.failed
            if not failed and not (self._snapshot and self._snapshot.taken):
                client()._session.raise_if_hung()
            with with_fallback():
                found = not failed and self._read()
            if found:
                return self._own_str().strip() or str(self)
        except _withheld.WithheldError:
            pass
        except CloakroomError as error:
            _pending.log.warning("cloakroom: %s", error)
            if self._batch:
                self._batch.failed = True  # the other rows must not each wait for a timeout
        return str(self)

    def _shows_label(self) -> bool:
        people = labelled.get()
        if people is not None:
            people.append(self)
        return people is not None

    @classmethod
    def from_db(cls, db: Any, field_names: Any, values: Any) -> Any:
        row = super().from_db(db, field_names, values)
        row._batch = batch = batch_of(db, cls, field_names)
        if person := vars(row).get("pseudonym") if batch.all_deferred else row.pseudonym:
            row._snapshot, row._origin = batch.add(person), person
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
        if fields is None or "pseudonym" in fields:
            self._origin = self._person()
        if names:
            self._load_snapshot()  # the other fields keep their values
            self._forget(names)
            if fields is None and self._origin:
                self._batch = Batch(self._db(), type(self))
                self._snapshot = self._batch.add(self._origin)

    def __getstate__(self) -> dict[str, Any]:
        """Leave out the values, so that no cache or task queue keeps them. A field that was emptied stays empty."""
        changes = {field.name: value is not None for field, value in self._changes().items()}
        if unsaved := sorted(name for name, has_value in changes.items() if has_value):
            text = f"The pickle of a {self._meta.label} would hold the unsaved values of {unsaved}. Save it first."
            raise pickle.PicklingError(text)
        left_out = {field.name for field in personal_fields(self)} - changes.keys()
        left_out |= {"_batch", "_snapshot", "_stored"}
        return {name: value for name, value in super().__getstate__().items() if name not in left_out}

    def __copy__(self) -> Any:
        """Unlike a pickle, a copy keeps its values."""
        row = object.__new__(type(self))
        row.__dict__.update(vars(self), _state=super().__getstate__()["_state"])
        return row

    def __deepcopy__(self, memo: dict[int, Any]) -> Any:
        row = memo[id(self)] = copy.copy(self)
        shared = {name for name, value in vars(row).items() if isinstance(value, Batch | Snapshot | memoryview)}
        row.__dict__.update(
            {name: copy.deepcopy(value, memo) for name, value in vars(row).items() if name not in shared}
        )
        return row

    @hides_variables
    def clean_fields(self, exclude: Any = None) -> None:
        """Also check the changed values against Cloakroom's schema. Leave out the withheld fields."""
        errors: dict[str, Any] = {}
        try:
            super().clean_fields(exclude)
        except ValidationError as error:
            errors = error.update_error_dict(errors)
        for name in self._withheld_names():
            errors.pop(name, None)
        skipped = {*errors, *(exclude or ())}
        changes = {f: value for f, value in self._changes().items() if value is not None and f.name not in skipped}
        values = {field.cloakroom_field: value for field, value in changes.items()}
        reasons = {name: reason for _, name, reason in faults([values])} if values else {}
        if changes and (person := self._person()) and self._read() is None and not _save.has_expired(person):
            reasons = dict.fromkeys(values, "cannot be saved, because the person is erased or restricted")
        for field in changes:
            if reason := reasons.get(field.cloakroom_field):
                errors[field.name] = [ValidationError(f"This value {reason}.", code="invalid")]
        if errors:
            raise ValidationError(errors)

    def clean(self) -> None:
        """`AbstractUser.clean` assigns what it has read, which must not clear a withheld field."""
        unread = [field for field in personal_fields(self) if field.name not in vars(self)]
        try:
            super().clean()
        finally:
            for field in filter(self._is_withheld, unread):
                if not vars(self).get(field.name):
                    self.__dict__.pop(field.name, None)

    def validate_unique(self, exclude: Any = None) -> None:
        changed = {field for field, value in self._changes().items() if value is not None}
        super().validate_unique({*(exclude or ()), *(f.name for f in personal_fields(self) if f not in changed)})

    def save(self, *args: Any, update_fields: Iterable[str] | None = None, **kwargs: Any) -> None:
        if update_fields is None and "pseudonym" not in vars(self) and self._changes():
            self._person()  # Django saves only the fields that are loaded
        self._saves_all = update_fields is None
        try:
            super().save(*args, update_fields=update_fields, **kwargs)
        finally:
            self._saves_all = False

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
        if update_fields and "pseudonym" in update_fields:  # as in a list of all concrete fields
            update_fields = {*update_fields, *(field.name for field in self._changes())}
        elif update_fields and any(field.name in update_fields for field in personal_fields(self)):
            update_fields = {*update_fields, "pseudonym"}
        with transaction.atomic(using, savepoint=False):
            is_new = vars(self).get("pseudonym", True) is None
            was_absent = False
            if update_fields is None or "pseudonym" in update_fields:
                names = None if self._saves_all else update_fields
                was_absent = self._prepare_row(using, raw, bool(force_insert), names)
            self._saving = True
            try:
                updated = super()._save_table(raw, cls, force_insert, force_update, using, update_fields)
            finally:
                self._saving = False
            if updated and was_absent:  # the UPDATE has replaced the pseudonym of a row that could not be locked
                raise IntegrityError(f"Another transaction has just inserted this {self._meta.label}.")
            # Only now is the table locked. An INSERT that lacks a column without `null` has failed by itself.
            if is_new and self.pseudonym:
                names = [field.cloakroom_field for field in personal_fields(self) if updated or field.null]
                _pending.check_not_moved(using, cls, names)
            return updated

    def _prepare_row(self, db: str, raw: bool, insert: bool, names: Any) -> bool:
        """Lock the row, so that saves take turns. Then decide whose row it is, and store the values.

        Return whether the row was looked for and not found.
        """
        found = [] if insert or self.pk is None else self._lock(db)
        owner = found[0] if found else None
        if self._state.adding and not self.pseudonym and not self._origin and not raw:
            self._load_all()  # a new instance replaces a row's values by its defaults
        self._detach_copy(db, owner)
        if owner and self._person() in (None, self._origin):  # a fixture or an old instance must not replace a person
            self._load_snapshot()
            self.pseudonym = owner
        elif self._origin and self._person() not in (None, self._origin):  # what was read is another person's
            self._forget({field.name for field in personal_fields(self) if field not in self._changes()})
        self._store(db, owner, insert=not found, raw=raw, names=names)
        return not found and not insert and self.pk is not None

    def _detach_copy(self, db: str, owner: UUID | None) -> None:
        """If the instance is about to become another row, load its values and drop its person."""
        if self._origin and self._is_copy(owner):
            self.pseudonym = self._origin
            self._load_all()
            if self._unknown:
                raise BadInputError("not-found", "the person is erased, expired or restricted, and cannot be copied")
            if owner or not _pending.cancel_erasure(db, self._origin):  # a copy is a new person
                if withheld := self._withheld_names():
                    raise _withheld.refusal(self._meta.get_field(min(withheld)))
                self.pseudonym = self._origin = None

    def _is_copy(self, owner: UUID | None) -> bool:
        """Report whether the instance was read from a row, and is about to become another one."""
        has_other_origin = self._origin not in (None, owner)
        is_new_row = self.pk is None or self._state.adding
        return has_other_origin and is_new_row and self._person() in (None, self._origin)

    def _lock(self, db: str) -> list[UUID | None]:
        """Lock the instance's row as an UPDATE would, and return its pseudonym in a list, if it exists."""
        table, features = self._meta.get_field("pseudonym").model, connections[db].features
        rows = models.QuerySet(table, using=db).filter(pk=self._get_pk_val(table._meta)).order_by()
        if not features.has_select_for_update:
            rows.update(pseudonym=models.F("pseudonym"))
        rows = rows.select_for_update(no_key=features.has_select_for_no_key_update)
        return list(rows.values_list("pseudonym", flat=True))

    @hides_variables
    def _store(self, db: str, owner: UUID | None, insert: bool, raw: bool = False, names: Any = None) -> None:
        """Write the values that the instance has, as Django does with columns. `owner` is the row's person so far."""
        if not (person := self._person()):
            return self._store_new(db, [self], insert, raw, names)
        if person == self._origin and person != owner and self._state.db not in (None, db):
            raise NotSupportedError(
                f"A {self._meta.label} cannot be saved to a second database, because deleting either row would erase "
                "the person. Create a new instance from its values there. If one is unique, first delete the old row "
                "and commit."
            )
        fields = [f for f in personal_fields(self) if names is None or f.name in names]
        saved = self._values_to_save(db, fields, insert, raw)
        values = {field.cloakroom_field: saved[field.name] for field in fields if field.name in saved}
        changed = {f.cloakroom_field for f in fields if f.name in saved and self._differs(f.name, saved[f.name])}
        if person != owner:  # after a rollback, a deletion or a browser's sign-up
            if _pending.cancel_erasure(db, person) and owner:
                raise IntegrityError("This row has a person already. Copy a deleted row's values, not its pseudonym.")
            _commit.add(db, [person], _pending.CLAIM)
        moves = person == self._origin if insert else owner not in (None, person)  # the row must keep its values
        model = self._meta.get_field("pseudonym").model
        renews = person == owner and not raw and self._renews
        renewable = {field.cloakroom_field for field in fields if renews} - changed
        if not values and not moves:
            _save.renew(db, person, renewable)
        elif not _save.update(db, model, person, values, changed, renews, renewable) and (changed or moves):
            raise BadInputError("not-found", "the person is erased, expired or restricted, and takes no values")
        return self._note_saved(saved)

    @classmethod
    @hides_variables
    def _store_new(cls, db: str, rows: Sequence["Person"], insert: bool, raw: bool = False, names: Any = None) -> None:
        """Give each instance a new person, with one request for 1,000."""
        fields = [f for f in personal_fields(cls) if names is None or f.name in names]
        saved = [row._values_to_save(db, fields, insert, raw) for row in rows]
        values = [{field.cloakroom_field: one.get(field.name) for field in fields} for one in saved]
        people = _save.create(db, cls._meta.get_field("pseudonym").model, values)
        for row, one, person in zip(rows, saved, people, strict=True):
            row.pseudonym = person
            row._note_saved(one)

    def _note_saved(self, saved: Fields) -> None:
        self._stored = {**self._stored, **saved}
        self._unknown -= {*saved}
        self._origin = self._person()

    def _values_to_save(self, db: str, fields: Iterable[PersonalField], insert: bool, raw: bool) -> dict[str, Any]:
        """Return the values by attribute. One that the instance has never read is left out, like a deferred field."""
        self._load_snapshot()
        values: dict[str, Any] = {}
        for field in fields:
            hook = type(field).pre_save not in (models.Field.pre_save, models.DateField.pre_save)
            is_computed = not raw and (hook or getattr(field, "auto_now", False))
            if is_computed and self.pseudonym and field.name not in vars(self):
                self._load(field)  # a withheld one stays out
            if field.name in vars(self) or not self.pseudonym:
                given = getattr(self, field.name) if raw else field.pre_save(self, insert)
                value = to_cloakroom(field, given)
                if given is None and not field.null and not raw and self._differs(field.name, None):
                    raise IntegrityError(f"{field} cannot be null.")
                if too_long(field, value) and self._differs(field.name, value):
                    raise DataError(f"The value of {field} is longer than its max_length.")
                if value is not None or field.name not in self._unknown:
                    values[field.name] = value
        return values

    @hides_variables
    def _changes(self) -> dict[PersonalField, Any]:
        values = {f: to_cloakroom(f, vars(self)[f.name]) for f in personal_fields(self) if f.name in vars(self)}
        return {field: value for field, value in values.items() if self._differs(field.name, value)}

    def _differs(self, name: str, value: Any) -> bool:
        return name not in self._stored or not same(self._stored[name], value)

    def _person(self) -> UUID | None:
        person = self.pseudonym
        return person if isinstance(person, UUID) else UUID(str(person)) if person else None

    def _db(self) -> str:
        return self._state.db or router.db_for_read(type(self))

    def _read(self) -> Fields | None:
        if not (person := self._person() or self._origin):  # emptying the pseudonym does not empty the values
            return None
        if not self._batch or not self._snapshot or self._snapshot.person.int != person.int:
            self._batch = Batch(self._db(), type(self), deferred=[field.name for field in personal_fields(self)])
            self._snapshot = self._batch.add(person)
        if not self._snapshot.taken:
            self._batch.read()
        return self._snapshot.values

    @hides_variables
    def _load(self, field: PersonalField) -> None:
        """Put the value into the instance, unless it is withheld."""
        if self._state.adding and not self.pseudonym and not self._origin:
            setattr(self, field.name, field.get_default())
            return
        values = self._read()
        if self._origin and self._snapshot and self._snapshot.deleted:
            raise self.DoesNotExist(f"The row was deleted before {field} was read.")
        if self._is_withheld(field):
            return
        if self._origin and self._batch and field.name in self._batch.deferred and not self._batch.all_deferred:
            values = _pending.read_current(self._db(), [self._origin], [field.cloakroom_field]).get(self._origin)
        setattr(self, field.name, field.from_cloakroom(values.get(field.cloakroom_field) if values else None))
        self._stored = {**self._stored, field.name: to_cloakroom(field, vars(self)[field.name])}
        if values is None and (self.pseudonym or self._origin):
            self._unknown |= {field.name}

    def _is_withheld(self, field: PersonalField) -> bool:
        return bool(self._snapshot and (self._snapshot.values or {}).get(field.cloakroom_field) is WITHHELD)

    def _withheld_names(self) -> set[str]:
        """Return the attributes that a read has shown to be withheld, and that have no assigned value."""
        return {f.name for f in personal_fields(self) if self._is_withheld(f) and f.name not in vars(self)}

    def _load_all(self, skipped: Collection[str] = ()) -> None:
        for field in personal_fields(self):
            if field.name not in vars(self) and field.name not in skipped:
                self._load(field)

    def _load_snapshot(self) -> None:
        """Load every value if that takes no request."""
        if self._batch and self._snapshot and self._snapshot.taken:
            self._load_all(self._batch.deferred)

    def _forget(self, names: set[str]) -> None:
        for name in names:
            self.__dict__.pop(name, None)
        self._stored = {name: value for name, value in self._stored.items() if name not in names}
        self._batch = None
        self._snapshot = None
        self._unknown -= names


del Person.Meta  # so that a model without a Meta still inherits that of its other bases


class PersonOptions(Options):
    """Lists a personal field once. It is local, for migrations, and also private, for forms."""

    @property
    def _non_pk_concrete_field_names(self) -> Any:
        """The names that `update_fields` can have."""
        columns = vars(Options)["_non_pk_concrete_field_names"].func(self)
        return columns | {field.name for field in personal_fields(self.model)}

    def _get_fields(self, *args: Any, **kwargs: Any) -> Any:
        private = {field: field for field in self.private_fields if isinstance(field, PersonalField)}
        return tuple(
            dict.fromkeys(
                private.get(f, f) if isinstance(f, PersonalField) else f for f in super()._get_fields(*args, **kwargs)
            )
        )
