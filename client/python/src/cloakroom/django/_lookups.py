"""Turns a filter on a personal field into SQL on the pseudonym."""

import copy
import operator
import re
import unicodedata
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any
from uuid import UUID

from django.core.exceptions import EmptyResultSet
from django.db import models
from django.db.models.expressions import NegatedExpression
from django.db.models.query import MAX_GET_RESULTS
from django.db.models.sql.where import AND, XOR, WhereNode

from .. import CloakroomError
from .._dates import to_text
from .._errors import hides_variables
from . import _connection, _pending
from ._connection import BadInputError, batched, check_count, read, schema, search, states
from ._order import people_of
from ._stack import callers


@hides_variables
def find(
    db: str, fields: Sequence[str], wanted: Callable[[str], bool] | None = None, /, most: int = 0, **query: Any
) -> list[UUID]:
    """Return the people who match a search, pending writes included. `wanted` tests the value of the first field.

    With `most`, raise "too-many" after more hits than that, so that the others do not count against the budget.
    """
    if most:
        query["limit"] = min(most + 1, 1000)

    def ask(drafts: _pending.Drafts) -> list[UUID]:
        hits, seen = set[UUID](), 0
        for page in search(fields, fields=fields if wanted else (), **query):
            hits.update(UUID(id) for id in page.ids if not wanted or wanted(page.subjects[id].get(fields[0], "")))
            seen += len(page.ids)
            check_count(seen, "match", most)
        changed = read({p for (p, _), draft in drafts.items() if draft in hits}, fields[:1])  # some may be hidden
        return [*changed, *(hit for hit in hits if any((hit, field) not in drafts for field in fields))]

    try:
        return _pending.with_drafts(db, fields, None, ask)[0]
    except CloakroomError as error:
        if error.code in ("malformed", "schema"):
            raise BadInputError(**vars(error)) from None
        raise


@dataclass(frozen=True)
class _Matches:
    """Takes the place of a condition's values in a pickle."""

    people: tuple[UUID, ...]
    has_empty: bool  # "" was in the list of `in`


class PersonalLookup(models.Lookup):
    """Finds the people who have one of the values. Case never counts."""

    lookup_name = "exact"
    prepare_rhs = False
    _found: list[UUID] | None = None  # takes the place of the values in a pickle

    @hides_variables
    def as_sql(self, compiler: Any, connection: Any) -> Any:
        field, values = self.lhs.target, self._values()
        row, _ = compiler.compile(self.lhs.key())
        negated = any(map(_negates, callers("as_sql")))
        empty = self.lookup_name in ("exact", "in") and "" in values
        if empty and field.from_cloakroom(None) is None:
            raise self.lhs.refusal('tell "" from None. Use isnull, which finds both')
        if self.lookup_name == "isnull" or (self.lookup_name in _TESTS and values == [""]):
            sql, params = f"({row} IS NOT NULL)", ()
            if field.from_cloakroom(None) is None:
                sql, params = self._among(compiler, self._with_a_value(compiler))
            return f"(NOT {sql})" if self.rhs else sql, params
        if negated:
            self._refuse_hidden(compiler)
        people = self._found if self._found is not None else self._find(connection.alias)
        if not people and not empty:
            raise EmptyResultSet
        sql, params = self._among(compiler, people)
        if not empty:
            return sql, params
        # A login with an empty name must not read everybody. cloakroom_sync reports whoever lacks a required value.
        if field.unique and not field.blank and not negated and 0 < (compiler.query.high_mark or 0) <= MAX_GET_RESULTS:
            others, more = compiler.compile(models.lookups.IsNull(self.lhs.pseudonym(), False))
        else:
            others, more = self._among(compiler, self._with_a_value(compiler))
        return f"({sql} OR {row} IS NOT NULL AND NOT ({others}))", (*params, *more)

    def get_prep_lookup(self) -> Any:
        if isinstance(self.rhs, _Matches):
            self._found = list(self.rhs.people)
            return [""] * self.rhs.has_empty if self.lookup_name == "in" else "?"
        return list(self.rhs) if self.lookup_name == "in" and self.rhs_is_direct_value() else self.rhs

    def _values(self) -> list[Any]:
        values = self.rhs if self.lookup_name == "in" and self.rhs_is_direct_value() else [self.rhs]
        if any(hasattr(value, "resolve_expression") for value in values):
            raise self.lhs.refusal("be compared with a column or a subquery")
        return values

    def _find(self, db: str) -> list[UUID]:
        field = self.lhs.target
        name, values = field.cloakroom_field, [value for value in self._values() if value not in (None, "")]
        if self.lookup_name in _TESTS:
            return [one for value in values for one in self._find_part(db, name, str(value))]
        texts = [str(to_text(field.get_prep_value(value))) for value in values]
        if schema().get(name, {}).get("type") == "email":  # the node would ignore the spaces, which no address has
            texts = [text for text in texts if text == text.strip()]
        if schema().get(name, {}).get("type") == "phone":  # a login by address or number must not be refused
            texts = [text for text in texts if "@" not in text and any(map(str.isdigit, text))]
        return [one for text in texts for one in find(db, [name], equals=text)]

    def _find_part(self, db: str, name: str, text: str) -> list[UUID]:
        """A search ignores accents, punctuation and the order of words, so its hits are compared again."""
        is_phone = schema().get(name, {}).get("type", "phone") == "phone"
        if is_phone and self.lookup_name == "contains" and re.fullmatch(r"[-+0-9 ()/.]+", text):
            return find(db, [name], contains=text)  # the number is stored in another spelling than it was saved in
        words = "".join(c if unicodedata.category(c)[0] in "LMN" else " " for c in text)
        test, part = _TESTS[self.lookup_name], _upper(text)
        return find(db, [name], lambda value: test(_upper(value), part), contains=words if words.strip() else text)

    def _among(self, compiler: Any, people: list[UUID]) -> tuple[str, Any]:
        if not people:
            return "(1 = 0)", ()
        column, _ = compiler.compile(self.lhs.pseudonym())
        among, params = compiler.compile(models.lookups.In(self.lhs.pseudonym(), people))
        return f"({column} IS NOT NULL AND {among})", params  # NOT of NULL would drop a row without a person

    def _candidates(self, compiler: Any) -> Any:
        """Return the people in the rows that the query's conditions on columns leave."""
        query = compiler.query.chain(models.sql.Query)
        parts = query.where.children if query.where.connector == AND and not query.where.negated else []
        query.where = WhereNode([part for part in parts if not _is_personal(part) and not part.contains_aggregate])
        query.annotations, query.group_by = {}, None
        return people_of(query, compiler.connection.alias, self.lhs)

    def _with_a_value(self, compiler: Any) -> list[UUID]:
        people, name = list(self._candidates(compiler)[: _connection.MAX_PEOPLE + 1]), self.lhs.target.cloakroom_field
        check_count(len(people), "would be read to find the empty values")
        found = _pending.read_current(compiler.connection.alias, people, [name])
        if len(found) < len(people):
            self._refuse_hidden(compiler)
        return [person for person, values in found.items() if values.get(name) is not None]

    def _refuse_hidden(self, compiler: Any) -> None:
        """Raise if the query has a row whose value exists but cannot be read. It would count as having no value."""
        field = self.lhs.target
        for people in batched(self._candidates(compiler), 1000):
            try:
                hidden = [p for p, state in states(people).items() if state in ("restricted", "erasure-scheduled")]
            except CloakroomError as error:
                if error.code != "denied":  # a token that only reads
                    raise
                hidden = {*people} - read(people, [field.cloakroom_field]).keys()
            if hidden:
                rows = field.model._base_manager.using(compiler.connection.alias).filter(pseudonym__in=hidden)
                keys = list(rows.order_by("pk").values_list("pk", flat=True)[:20])
                raise CloakroomError("hidden", f"{field} cannot be read in the rows {keys}: exclude them by their keys")

    def __repr__(self) -> str:
        return f"<{self.lookup_name} of {self.lhs.target}>"

    def __copy__(self) -> "PersonalLookup":
        return _restore(self.lookup_name, self.__dict__)

    def __deepcopy__(self, _: Any) -> "PersonalLookup":
        return copy.copy(self)

    @hides_variables
    def without_values(self) -> Any:
        """Return a right-hand side that finds the people who match now, so that a cached queryset holds no value."""
        if self.lookup_name == "isnull" or self.rhs == "":
            return self.rhs
        people = self._found if self._found is not None else self._find(self.lhs.target.model._base_manager.db)
        return _Matches(tuple(people), self.lookup_name == "in" and "" in self.rhs)

    def __reduce__(self) -> Any:
        clean = type(self)(self.lhs, self.without_values())
        state = {"lhs": self.lhs, "rhs": clean.rhs, "_found": clean._found, "bilateral_transforms": []}
        return _restore, (self.lookup_name, state)


def _restore(name: str, state: dict[str, Any]) -> PersonalLookup:
    lookup = object.__new__(LOOKUPS[name])
    vars(lookup).update(state)
    return lookup


def _upper(text: str) -> str:
    """Convert each letter by itself, as SQL's UPPER does."""
    return "".join(c if len(c.upper()) > 1 else c.upper() for c in text)


def _negates(node: Any) -> bool:
    return node.negated or node.connector == XOR if isinstance(node, WhereNode) else isinstance(node, NegatedExpression)


def _is_personal(node: Any) -> bool:
    parts = [node.where] if isinstance(node, models.sql.Query) else getattr(node, "get_source_expressions", list)()
    return isinstance(node, PersonalLookup) or any(map(_is_personal, parts))


_TESTS = {"contains": operator.contains, "startswith": str.startswith, "endswith": str.endswith}
LOOKUPS: dict[str, Any] = {
    name: type(name, (PersonalLookup,), {"lookup_name": name}) for name in ("exact", *_TESTS, "in", "isnull")
}
LOOKUPS.update({f"i{name}": LOOKUPS[name] for name in ("exact", *_TESTS)})
