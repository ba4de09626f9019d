"""Model fields whose values are in Cloakroom."""

import copy
import functools
import json
import math
from typing import Any

from django.core.exceptions import FieldError, ValidationError
from django.db import connection, models

from .._dates import to_text
from .._errors import hides_variables
from ._connection import faults
from ._query import PersonalColumn


class _HasNoRow(models.lookups.IsNull):
    def __init__(self, column: PersonalColumn, wanted: bool) -> None:
        super().__init__(column.key(), wanted)


class PersonalField(models.Field):
    """A field without a column. `PersonModel` mixes it into the fields that `cloakroom_fields` names.

    A migration has this class alone, so changing a label or a length needs no migration.
    """

    local: "PersonalField"
    """A copy for the model's `local_fields`, which `dumpdata` reads. It is not serialized, unlike this field."""

    typed: "PersonalField | None" = None
    """In a historical model, a copy of the field of today's model, which converts the values."""

    def __init__(self, cloakroom_field: str) -> None:
        self.cloakroom_field = cloakroom_field
        super().__init__(default=None)  # with a default, makemigrations asks for none

    def deconstruct(self) -> Any:
        """Schemas of django-ninja read the options here. Migrations use `clone`, which has none."""
        options = {name: value for name in ("blank", "null", "max_length") if (value := getattr(self, name))}
        return self.name, f"{__name__}.PersonalField", [self.cloakroom_field], options

    def clone(self) -> "PersonalField":
        return PersonalField(self.cloakroom_field)

    def contribute_to_class(self, cls: Any, name: str, *args: Any, **kwargs: Any) -> None:
        if not hasattr(self, "mti_inherited"):  # Django 5.2 would give a child a second copy of a private field
            super().contribute_to_class(cls, name, *args, **kwargs)

    def run_validators(self, value: Any) -> None:
        """Leave out `check_schema`, because the model checks all its values in one request."""
        super(PersonalField, self.local).run_validators(value)

    @hides_variables
    def check_schema(self, value: Any) -> None:
        """The validator for serializers, which do not validate the model."""
        if (value := to_cloakroom(self, value)) is not None:
            for _, _, reason in faults([{self.cloakroom_field: value}]):
                raise ValidationError(f"This value {reason}.", code="invalid")

    def save_form_data(self, instance: Any, data: Any) -> None:
        """A form can turn the empty value of a withheld field into another one, as a check box does with False."""
        if data or self.name not in instance._withheld_names():
            super().save_form_data(instance, data)

    def get_attname_column(self) -> Any:
        return self.get_attname(), None

    def db_type(self, connection: Any) -> None:
        return None

    def get_placeholder(self, *_: Any) -> str:
        """Django 5.2 asks this in `update()`, which later versions refuse by themselves."""
        raise FieldError(f"{self} is in Cloakroom, so it cannot be updated in SQL. Save the instances.")

    def get_col(self, alias: str, output_field: Any = None) -> Any:
        return PersonalColumn(alias, self)

    def get_lookup(self, lookup_name: str) -> Any:
        """Django itself asks the field, when it negates a filter. `PersonalColumn` has the users' lookups."""
        return _HasNoRow if lookup_name == "isnull" else super().get_lookup(lookup_name)

    def from_cloakroom(self, value: Any) -> Any:
        if value is None:
            return "" if self.empty_strings_allowed and not self.null else None
        return from_cloakroom(self, value)


def from_cloakroom(field: Any, value: Any) -> Any:
    """Convert a stored value as the field would convert that of a column."""
    if isinstance(field, models.JSONField):
        kind: Any = models.JSONField if _encodes(type(field)) else type(field)
        return kind.from_db_value(field, json.dumps(value), None, connection)
    value = value if isinstance(value, str) else copy.deepcopy(value)
    if hasattr(field, "from_db_value") and not _encodes(type(field)):
        return field.from_db_value(_builtin(type(field)).to_python(field, value), None, connection)
    return field.to_python(value)


def to_cloakroom(field: models.Field, value: Any) -> Any:
    """Return the value to store, or None for an empty one."""
    if hasattr(value, "resolve_expression"):
        raise FieldError(f"{field} is in Cloakroom, so it takes a value and no expression.")
    if value is None or (value == "" and not isinstance(field, models.JSONField)):
        return None
    if isinstance(field, models.JSONField):
        return json.loads(json.dumps(field.get_prep_value(value), cls=field.encoder))
    converts = _encodes(type(field)) and not hasattr(field, "from_db_value")
    value = field.get_db_prep_save(value, connection) if converts else field.get_prep_value(value)
    return value or None if isinstance(value, str) else copy.deepcopy(to_text(value))


@functools.cache
def _builtin(kind: type) -> Any:
    """Return the class of Django that a field's class is derived from."""
    return next(
        base for base in kind.__mro__ if base.__module__.startswith("django.") and issubclass(base, models.Field)
    )


@functools.cache
def _encodes(kind: type) -> bool:
    """Report whether a field converts values for the database. If it also converts them back, neither is needed."""
    return any(getattr(kind, m) is not getattr(_builtin(kind), m) for m in ("get_db_prep_save", "get_db_prep_value"))


def same(one: Any, other: Any) -> bool:
    """Compare two values to store. In Python, 1 equals True."""
    return one == other and (
        isinstance(one, str) or json.dumps(one, sort_keys=True) == json.dumps(other, sort_keys=True)
    )


def too_long(field: models.Field, value: Any) -> bool:
    """Report whether the field's column would refuse the value."""
    return isinstance(field, models.CharField) and len(value or "") > (field.max_length or math.inf)


def make_personal(field: Any, cloakroom_field: str) -> None:
    """Take the column from a model's field. It keeps its type, validation and form field."""
    field.__class__ = _personal_class(type(field))
    field.cloakroom_field, field.column = cloakroom_field, None
    field.concrete = field.db_index = False
    field.local = copy.copy(field)
    field.local.serialize, field.local.local = False, field.local
    field.validators = [*field.validators, field.check_schema]
    local_fields = field.model._meta.local_fields
    local_fields[local_fields.index(field)] = field.local


@functools.cache
def _personal_class(base: type) -> type:
    return type(base.__name__, (PersonalField, base), {})


def personal_fields(model: Any) -> list[PersonalField]:
    return [field.typed or field for field in model._meta.fields if isinstance(field, PersonalField)]


def stored_names(model: Any) -> list[str]:
    return [field.cloakroom_field for field in personal_fields(model)]
