"""Model fields whose values are in Cloakroom."""

import copy
import functools
import math
from typing import Any

from django.core.exceptions import FieldError
from django.db import models

from .._dates import to_text
from ._query import PersonalColumn


class PersonalField(models.Field):
    """A field without a column. `PersonModel` mixes it into the fields that `cloakroom_fields` names.

    A migration has this class alone, so changing a label or a length needs no migration.
    """

    def __init__(self, cloakroom_field: str) -> None:
        self.cloakroom_field = cloakroom_field
        super().__init__(default=None)  # with a default, makemigrations asks for none

    def deconstruct(self) -> Any:
        return self.name, f"{__name__}.PersonalField", [self.cloakroom_field], {}

    def clone(self) -> "PersonalField":
        return PersonalField(self.cloakroom_field)

    def get_attname_column(self) -> Any:
        return self.get_attname(), None

    def db_type(self, connection: Any) -> None:
        return None

    def get_col(self, alias: str, output_field: Any = None) -> Any:
        return PersonalColumn(alias, self)

    def get_lookup(self, lookup_name: str) -> Any:
        """Django itself asks the field, when it negates a filter. `PersonalColumn` has the users' lookups."""
        if lookup_name != "isnull":
            return super().get_lookup(lookup_name)
        return lambda column, wanted: models.lookups.IsNull(column.pseudonym(), wanted)

    def from_cloakroom(self, value: Any) -> Any:
        if value is None:
            return "" if self.empty_strings_allowed and not self.null else None
        return self.to_python(copy.deepcopy(value))


def to_cloakroom(field: models.Field, value: Any) -> Any:
    """Return the value to store, or None for an empty one."""
    if hasattr(value, "resolve_expression"):
        raise FieldError(f"{field} is in Cloakroom, so it takes a value and no expression.")
    value = None if value is None or value == "" else field.get_prep_value(value)
    return copy.deepcopy(to_text(value))


def too_long(field: models.Field, value: Any) -> bool:
    """Report whether the field's column would refuse the value."""
    return isinstance(field, models.CharField) and len(value or "") > (field.max_length or math.inf)


def make_personal(field: Any, cloakroom_field: str) -> None:
    """Take the column from a model's field. It keeps its type, validation and form field."""
    field.__class__ = _personal_class(type(field))
    field.cloakroom_field, field.column = cloakroom_field, None
    field.concrete = field.serialize = field.db_index = False


@functools.cache
def _personal_class(base: type) -> type:
    return type(base.__name__, (PersonalField, base), {})


def personal_fields(model: Any) -> list[PersonalField]:
    return [field for field in model._meta.fields if isinstance(field, PersonalField)]
