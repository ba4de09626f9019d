"""Stands for a personal field in a query, and turns an order by it into SQL on the pseudonym."""

import json
from collections import defaultdict
from typing import Any

from django.core.exceptions import FieldError
from django.db.models.expressions import Col
from django.db.models.sql import UpdateQuery

from ._lookups import LOOKUPS, PersonalLookup
from ._order import rank

# The querysets that release 0.4.0 has pickled name these classes.
_Exact, _Contains, _In, _IsNull = (LOOKUPS[name] for name in ("exact", "contains", "in", "isnull"))

_SHORT_LIST = 8
_MAX_DIGITS = 3  # so a key of an order has at most 4,096 parameters


class PersonalColumn(Col):
    """Stands for a personal field in a query. Its only SQL is each person's rank, for ORDER BY."""

    def pseudonym(self) -> Col:
        return Col(self.alias, self.target.model._meta.get_field("pseudonym"))

    def key(self) -> Col:
        """Return the row's primary key, which is NULL only in an outer join."""
        return Col(self.alias, self.target.model._meta.pk)

    def refusal(self, what: str) -> FieldError:
        return FieldError(f"{self.target} is in Cloakroom, so it cannot {what}.")

    def get_lookup(self, lookup: str) -> Any:
        return LOOKUPS.get(lookup) or self.get_transform(lookup)

    def get_transform(self, name: str) -> Any:
        raise self.refusal(f"use the lookup {name!r}. It has {', '.join(LOOKUPS)}")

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
        if connection.vendor == "postgresql":
            table = json.dumps({str(person): sign * place for person, place in ranks.items()})
            return f"COALESCE((%s::jsonb ->> {column}::text)::int, {last})", (table,)
        prepare = self.pseudonym().target.get_db_prep_value
        places = {str(prepare(person, connection)): sign * place for person, place in ranks.items()}
        sql, params = _look_up(column, places, last)
        return sql, tuple(params)

    def _occurs_in(self, expression: Any) -> bool:
        parts = [] if isinstance(expression, PersonalLookup) else getattr(expression, "get_source_expressions", list)()
        return expression == self or any(map(self._occurs_in, parts))


def _look_up(column: str, places: dict[str, int], last: int, digit: int = 1) -> tuple[str, list[str]]:
    """Return SQL and parameters for the place of the column's pseudonym, or `last` if it has none.

    The pseudonym's last digits choose a short list, and its offset in that list chooses the place. So a row is compared
    with few people, and there are few parameters. A binary search would depend on the column's type and collation.
    """
    if len(places) <= _SHORT_LIST or digit > _MAX_DIGITS:
        cases = "".join(f" WHEN {1 + i * (len(id) + 1)} THEN {place}" for i, (id, place) in enumerate(places.items()))
        return f"CASE INSTR(%s, {column}) WHEN 0 THEN {last}{cases} ELSE {last} END", [",".join(places)]
    groups = defaultdict[str, dict[str, int]](dict)
    for id, place in places.items():
        groups[id[-digit]][id] = place
    cases, params = "", list[str]()
    for character, group in sorted(groups.items()):
        sql, lists = _look_up(column, group, last, digit + 1)
        cases += f" WHEN '{character}' THEN {sql}"
        params += lists
    return f"CASE SUBSTR({column}, -{digit}, 1){cases} ELSE {last} END", params


def _order_keys(compiler: Any) -> list[Any]:
    return [key.resolve_expression(compiler.query) for key, _ in compiler._order_by_pairs()]
