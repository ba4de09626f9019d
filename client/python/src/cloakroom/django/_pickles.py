"""Keeps values out of pickled queries.

A `PersonalLookup` pickles itself without its value. But Django also keeps conditions as they were written: in an
order, in a FilteredRelation, and in the arguments that each expression remembers.
"""

import functools
from typing import Any
from uuid import UUID, uuid4

from django.apps import apps
from django.core.exceptions import FieldError
from django.db.models import Expression, F, FilteredRelation, Lookup, Q
from django.db.models.expressions import BaseExpression
from django.db.models.sql import Query
from django.db.models.sql.datastructures import Join
from django.utils.tree import Node

from ._lookups import PersonalLookup
from ._query import PersonalColumn
from .fields import PersonalField, personal_fields

_REMEMBERED = "_constructor_args", "identity"


@functools.cache  # ready() can run again
def guard_queries() -> None:
    """A query of any model can reach a personal field through a relation."""
    original = Query.__getstate__

    def get_state(query: Any) -> dict[str, Any]:
        return _Cleaner(query, {id(query)}).clean(original(query))

    Query.__getstate__ = get_state
    Query.__copy__ = lambda query: _with_state(query, original(query))  # a copy keeps its values


class _Cleaner:
    """Copies the parts of a query that have a condition on a personal field, and takes the values out of them."""

    def __init__(self, query: Any, outer: set[int]) -> None:
        self.query = query
        self.outer = outer  # the objects around the current part, which can refer back to them
        self.conditions = 0  # how many it has met
        self.identities: dict[Any, UUID] = {}  # equal expressions must stay equal

    def clean(self, part: Any, compared: bool = False) -> Any:
        """`compared` says that the part is inside one of Django's own lookups."""
        if type(part) in (list, tuple):
            return type(part)(self.clean(one, compared) for one in part)
        if type(part) is dict:
            return {name: self.clean(one, compared) for name, one in part.items()}
        if isinstance(part, PersonalLookup):
            self.conditions += 1
        elif isinstance(part, Query):
            inner = _Cleaner(part, self.outer)
            part = inner._clean_object(part, False)
            self.conditions += inner.conditions
        elif isinstance(part, PersonalColumn):
            if compared:
                raise part.refusal("be compared in SQL. Filter by the field's name")
        elif type(part) is F:
            if compared:
                self.clean(self._find(part.name)[0], compared)
        elif isinstance(part, BaseExpression | Node | FilteredRelation | Join):
            return self._clean_object(part, isinstance(part, Lookup) or compared)
        return part

    def _clean_object(self, part: Any, compared: bool) -> Any:
        if id(part) in self.outer:
            return part
        self.outer.add(id(part))
        before = self.conditions
        state = {name: value for name, value in vars(part).items() if name not in _REMEMBERED}
        if isinstance(part, Q):
            state["children"] = [self._clean_condition(child) for child in part.children]
        else:
            state = self.clean(state, compared)
        self.outer.remove(id(part))
        if self.conditions == before:
            return part
        if isinstance(part, Expression) and not isinstance(part, Lookup):
            state["identity"] = self.identities.setdefault(part, uuid4())
        return _with_state(part, state)

    def _clean_condition(self, child: Any) -> Any:
        if not isinstance(child, tuple | list):
            return self.clean(child)
        path, value = child
        column, lookups = self._find(path)
        if not isinstance(column, PersonalColumn):
            self.clean(column, compared=True)  # raises for an annotation of a personal field
            return path, self.clean(value, compared=True)
        self.conditions += 1
        if value is None:
            return child
        return path, self.query.build_lookup(lookups, column, value).without_values()

    def _find(self, path: str) -> tuple[Any, list[str]]:
        """Return the annotation or the personal column that a path names, if any, and the lookups at its end."""
        try:
            lookups, names, annotation = self.query.solve_lookup_type(path)
            if annotation:
                return annotation, lookups
            field = self.query.names_to_path(names, self.query.get_meta())[1]
        except FieldError:  # an expression can apply its condition to another model
            personal = {field.name for model in apps.get_models() for field in personal_fields(model)}
            if personal.intersection(path.split("__")):
                raise FieldError(f"The condition on {path} may hold a personal value. Pickle list(queryset).") from None
            return None, []
        column = field.get_col(self.query.get_meta().db_table) if isinstance(field, PersonalField) else None
        return column, lookups


def _with_state(part: Any, state: dict[str, Any]) -> Any:
    other = object.__new__(type(part))
    vars(other).update(state)
    return other
