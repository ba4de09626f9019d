"""Turns a filter or an order on a personal field into SQL on the pseudonym."""

import json
from collections.abc import Sequence
from typing import Any
from uuid import UUID

from django.core.exceptions import BadRequest, EmptyResultSet, FieldError
from django.db import models
from django.db.models.expressions import Col
from django.db.models.sql import UpdateQuery

from .. import CloakroomError
from .._dates import to_text
from . import _pending
from ._connection import check_count, search
from ._order import rank


class _BadQueryError(CloakroomError, BadRequest):
    """What a visitor has typed cannot be searched, so Django answers 400."""


def find(db: str, fields: Sequence[str], **query: Any) -> list[UUID]:
    """Return the people who match, as the open transaction has changed them."""
    hits: list[UUID] = []
    try:
        for page in search(fields, **query):
            hits += map(UUID, page.ids)
            check_count(len(hits), "match")
    except CloakroomError as error:
        if error.code in ("malformed", "too-many"):
            raise _BadQueryError(error.code, error.message, error.status) from None
        raise
    changed, found = _pending.drafts(db, fields, hits), set(hits)
    unchanged = [hit for hit in hits if any((hit, field) not in changed for field in fields)]
    return unchanged + [person for (person, _), draft in changed.items() if draft in found]


class _Exact(models.Lookup):
    lookup_name = "exact"
    prepare_rhs = False

    def as_sql(self, compiler: Any, connection: Any) -> Any:
        field = self.lhs.target
        values = list(self.rhs) if self.lookup_name == "in" and self.rhs_is_direct_value() else [self.rhs]
        if any(hasattr(value, "resolve_expression") for value in values):
            raise self.lhs.refusal("be compared with a column or a subquery")
        if self.lookup_name == "contains" and self.rhs == "":
            return "1 = 1", ()
        if self.lookup_name == "isnull" or "" in values:
            # Only a list of everybody could tell who has no value. But a login with an empty name must not fail.
            if field.blank or field.null or not field.unique:
                raise self.lhs.refusal("be tested for an empty value")
            if self.lookup_name == "isnull":
                return "1 = 0" if self.rhs else "1 = 1", ()
        mode = "contains" if self.lookup_name == "contains" else "equals"
        texts = [str(to_text(value)) for value in values if value is not None and str(value).strip()]
        people = [one for text in texts for one in find(connection.alias, [field.cloakroom_field], **{mode: text})]
        if not people:
            raise EmptyResultSet
        column, _ = compiler.compile(self.lhs.pseudonym())
        among, params = compiler.compile(models.lookups.In(self.lhs.pseudonym(), people))
        return f"({column} IS NOT NULL AND {among})", params  # NOT of NULL would drop a row without a person


class _Contains(_Exact):
    lookup_name = "contains"


class _In(_Exact):
    lookup_name = "in"


class _IsNull(_Exact):
    lookup_name = "isnull"


_LOOKUPS = {
    "exact": _Exact,
    "iexact": _Exact,
    "contains": _Contains,
    "icontains": _Contains,
    "in": _In,
    "isnull": _IsNull,
}


class PersonalColumn(Col):
    """Stands for a personal field in a query. Its only SQL is each person's rank, for ORDER BY."""

    def pseudonym(self) -> Col:
        return Col(self.alias, self.target.model._meta.get_field("pseudonym"))

    def refusal(self, what: str) -> FieldError:
        return FieldError(f"{self.target} is in Cloakroom, so it cannot {what}.")

    def get_lookup(self, lookup: str) -> Any:
        return _LOOKUPS.get(lookup) or self.get_transform(lookup)

    def get_transform(self, name: str) -> Any:
        raise self.refusal(f"use the lookup {name!r}. It has {', '.join(_LOOKUPS)}")

    def get_group_by_cols(self) -> Any:
        return [self.pseudonym()]

    def as_sql(self, compiler: Any, connection: Any) -> Any:
        query = compiler.query
        assigned = [value for *_, value in query.values] if isinstance(query, UpdateQuery) else []
        elsewhere = [*query.select, *query.annotations.values(), query.where, *assigned]
        keys = [] if any(map(self._occurs_in, elsewhere)) else _order_keys(compiler)
        position = next((i for i, key in enumerate(keys) if key.expression == self), None)
        if position is None or query.distinct_fields or query.combinator:
            raise self.refusal("be used in SQL, such as values(), F(), a function, or the order of a sliced Prefetch")
        if isinstance(query, UpdateQuery):  # Django compiles Meta.ordering, and does not use it
            return compiler.compile(self.pseudonym())
        ranked = vars(compiler).setdefault("cloakroom_ranks", {})
        if self not in ranked:
            ranked.update(rank(compiler, keys, position, ranked))
        # The ranks are already in the key's direction, and people without one come last.
        ranks, sign = ranked[self], -1 if keys[position].descending else 1
        last = sign * (max(ranks.values(), default=0) + 1)
        column, _ = compiler.compile(self.pseudonym())
        if connection.vendor == "postgresql":  # CASE would compare each row with every person
            table = json.dumps({str(person): sign * place for person, place in ranks.items()})
            return f"COALESCE((%s::jsonb ->> {column}::text)::int, {last})", (table,)
        prepare = self.pseudonym().target.get_db_prep_value
        cases = "".join(f" WHEN %s THEN {sign * place}" for place in ranks.values())
        return f"CASE {column} WHEN NULL THEN 0{cases} ELSE {last} END", tuple(prepare(p, connection) for p in ranks)

    def _occurs_in(self, expression: Any) -> bool:
        parts = [] if isinstance(expression, _Exact) else getattr(expression, "get_source_expressions", list)()
        return expression == self or any(map(self._occurs_in, parts))


def _order_keys(compiler: Any) -> list[Any]:
    return [key.resolve_expression(compiler.query) for key, _ in compiler._order_by_pairs()]
