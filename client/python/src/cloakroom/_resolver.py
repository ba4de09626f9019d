"""Turns ids into values, from the cache or the cluster."""

import json
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import Any, NamedTuple

from ._cache import Cache
from ._call import Answer, Call, encode, read_headers
from ._errors import CloakroomError, OnError, bad_answer, is_outage
from ._ids import canonical, canonical_all, label
from ._types import Fields, Form, Id, Resolved

MAX_IDS = 1000

Asked = dict[Id, str | None]
"""The distinct ids as the caller gave them, each with its pseudonym."""


class Query(NamedTuple):
    fields: tuple[str, ...]
    form: Form | None
    purpose: str | None
    after: str | None
    linearizable: bool
    partial_budget: bool
    actor: str | None
    """Batches and the cache are keyed by the query, so two actors share neither a request nor a value."""
    token: str | None = None
    """The caller's token, for the same reason. A fixed token is left out."""
    has_fallback: bool = False
    """Set only in an outage, so that otherwise `names` and `resolve` can share their requests."""

    def cache_key(self) -> "Query":
        """What the budget would have refused does not change a value, so `names` and `resolve` share the cache."""
        return self if self.partial_budget else self._replace(partial_budget=True)


@dataclass(repr=False)
class Fetched:
    """What is known about some ids. The calls of a batch share it."""

    found: dict[str, Fields | None]
    """None means missing."""
    over_budget: dict[str, CloakroomError]
    error: CloakroomError | None = None
    """Why the other ids are unavailable."""
    reported: bool = False
    shared: bool = False
    """Other calls or the cache hold the same objects."""
    in_order: Sequence[str] = ()
    """Instead of `found`: everybody's name, if `fetch` was given a field."""
    withheld: Sequence[str] = ()

    def add_withheld(self, names: Iterable[str], query: Query) -> None:
        """The answers of one call differ if the grant changes between them."""
        if every := {*self.withheld, *names}:
            self.withheld = [name for name in (*query.fields, "*") if name in every]

    def resolved(self, asked: Asked[Id]) -> Resolved[Id]:
        result = self._sort(asked)
        answered = result.subjects or result.missing or result.over_budget
        if self.error and result.unavailable and not (answered and is_outage(self.error)):
            raise self.error
        if self.shared or len(asked) > len(self.found):  # no two callers or spellings may get the same object
            result.subjects.update(zip(result.subjects, _copies([*result.subjects.values()]), strict=True))
        refusal = self._refusal(result)
        return replace(result, retry_after=refusal.retry_after) if refusal else result

    def names(self, asked: Asked[Id], field: str) -> dict[Id, str] | None:
        """Return the page if nothing has failed and everybody has a name, which needs no sorting into lists."""
        found: dict[Any, Any] = self.found
        try:
            page = {given: found[id][field] for given, id in asked.items()}
            "".join(page.values())  # the fastest check that all are text
        except (KeyError, TypeError):
            return None
        return page if all(page.values()) and not self.error else None

    def subjects(self, asked: Asked[Id], on_error: OnError) -> dict[Id, Fields]:
        """Return the people who were found, and report an error instead of raising it. Do not change their fields."""
        result = self._sort(asked)
        if (error := self.error or self._refusal(result)) and not self.reported:
            self.reported = True
            on_error(error)
        return result.subjects

    def _refusal(self, result: Resolved[Id]) -> CloakroomError | None:
        return self.over_budget[str(canonical(result.over_budget[-1]))] if result.over_budget else None

    def _sort(self, asked: Asked[Id]) -> Resolved[Id]:
        get = self.found.get
        subjects = {given: fields for given, id in asked.items() if id and (fields := get(id)) is not None}
        result = Resolved(subjects, [], [], [], withheld=[*self.withheld])
        for given, id in asked.items() if len(subjects) < len(asked) else ():
            if not id:
                result.invalid.append(given)
            elif id not in self.found:
                (result.over_budget if id in self.over_budget else result.unavailable).append(given)
            elif given not in subjects:
                result.missing.append(given)
        return result


def _copies(people: list[Fields]) -> Iterable[Fields]:
    only_text = {type(value) for fields in people for value in fields.values()} <= {str}
    return map(dict, people) if only_text else json.loads(json.dumps(people))


def names(asked: Iterable[Id], subjects: dict[Id, Fields], field: str, noun: str, on_error: OnError) -> dict[Id, str]:
    def fallback(id: Id, value: object) -> str:
        if isinstance(value, CloakroomError):
            on_error(value)
        return label(id, noun)

    get, nothing = subjects.get, dict[str, Any]()
    return {id: v if (v := get(id, nothing).get(field)) and isinstance(v, str) else fallback(id, v) for id in asked}


def listed(items: Iterable[Id]) -> list[Id]:
    if isinstance(items, str):
        raise TypeError("expected a list, not a string")
    return list(items)


def distinct(items: Iterable[Id]) -> tuple[Id, ...]:
    return tuple(dict.fromkeys(listed(items)))


def parse_ids(ids: Iterable[Id]) -> Asked[Id]:
    given = listed(ids)
    return dict(zip(given, canonical_all(given), strict=True))


def fetch(
    send: Callable[[Call], Answer],
    cache: Cache | None,
    asked: Iterable[str | None],
    query: Query,
    field: str | None = None,
) -> Fetched:
    """With `field`, the caller can take the names in the order of `asked`."""
    if query.after or query.linearizable:
        cache = None
    asked = list(asked)
    ids = list(dict.fromkeys(filter(None, asked)))
    if cache or not len(ids) == len(asked) <= MAX_IDS:
        field = None
    withheld = set[str]()
    found: dict[str, Any] = cache.get(ids, query.cache_key(), withheld) if cache else {}
    fetched = Fetched(found, {}, shared=bool(cache))
    fetched.add_withheld(withheld, query)
    if len(found) == len(ids):
        return fetched
    wanted = [id for id in ids if id not in found] if found else ids
    over_budget = fetched.over_budget
    for start in range(0, len(wanted), MAX_IDS):
        part = wanted[start : start + MAX_IDS]
        begun = time.monotonic()
        try:
            answer = send(_resolve_call(part, query, field))
        except CloakroomError as error:
            return replace(fetched, error=error)
        if answer.names:
            return Fetched({}, {}, in_order=answer.names)
        body = answer.body
        values: list[Any] = body.get("values") or list(map(body["subjects"].get, part))
        if len(values) != len(part):
            return replace(fetched, error=bad_answer(answer.status))
        subjects = dict(zip(part, values, strict=True))
        if not all(values):
            subjects = {id: fields for id, fields in subjects.items() if fields is not None}
        if cache:
            cache.keep(subjects, query.cache_key(), begun, answer.withheld)
        fetched.add_withheld(answer.withheld, query)
        found.update(subjects)
        found.update(dict.fromkeys(body.get("missing", ())))
        if refused := body.get("over_budget"):
            refusal = CloakroomError("budget", "some people are over the budget", 429, retry_after=answer.retry_after)
            over_budget.update(dict.fromkeys(refused, refusal))
    if len(found) + len(over_budget) < len(ids):
        fetched.error = CloakroomError("unavailable", "a shard did not answer", 503)
    return fetched


def fetch_batch(
    fetch_ids: Callable[[Iterable[str], Query], Fetched], calls: Sequence[Iterable[str | None]], query: Query
) -> list[Fetched]:
    """Answer several calls with one request. If it is refused for its size, let each ask alone, the smallest first."""
    wanted = [distinct(filter(None, ids)) for ids in calls]
    shared = fetch_ids([id for ids in wanted for id in ids], query)
    shared.shared |= len(calls) > 1
    results = [shared] * len(calls)
    if len(set(wanted)) == 1 or not (shared.over_budget or _refused_for_size(shared)):
        return results
    last = shared
    for number in sorted(range(len(calls)), key=lambda number: len(wanted[number])):
        if not last.error or _refused_for_size(last):  # any other error holds for the remaining calls too
            last = fetch_ids([id for id in wanted[number] if id not in shared.found], query)
            shared.found.update(last.found)
            shared.add_withheld(last.withheld, query)
            last.found, last.withheld, last.shared = shared.found, shared.withheld, True
        results[number] = last
    return results


def _refused_for_size(fetched: Fetched) -> bool:
    if not (error := fetched.error):
        return False
    too_slow = any(fault.get("reason", "").startswith("is slow, and one call") for fault in error.faults)
    return too_slow or error.code == "budget" or error.status == 413


@lru_cache(maxsize=64)
def _members(fields: tuple[str, ...], form: Form | None, purpose: str | None) -> bytes:
    return encode(fields=fields, form=form, purpose=purpose)[1:-1]


def _resolve_call(ids: list[str], query: Query, field: str | None) -> Call:
    # The ids need no escapes, and the encoder would take 10 µs for each body.
    start = b'{"ids":["%b"],%b' % ('","'.join(ids).encode(), _members(query.fields, query.form, query.purpose))
    end = b',"partial":true,"partial_budget":true}' if query.partial_budget else b',"partial":true}'
    return Call(
        "POST",
        "/v1/resolve",
        {**read_headers(None, query.after, query.linearizable), "Prefer": "ordered"},
        body=start + end,
        actor=query.actor,
        token=query.token,
        about=ids,
        expect="subjects",
        reads=len(ids),
        field=field,
    )
