"""Turns ids into values, from the cache or the cluster."""

import json
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from ._cache import Cache
from ._call import Answer, Call, encode, read_headers
from ._errors import CloakroomError, OnError, is_outage
from ._ids import canonical, label
from ._types import Fields, Form, Id, Resolved

MAX_IDS = 1000


class Query(NamedTuple):
    fields: tuple[str, ...]
    form: Form | None
    purpose: str | None
    after: str | None
    linearizable: bool
    partial_budget: bool
    actor: str | None
    """Batches and the cache are keyed by the query, so two actors share neither a request nor a value."""


@dataclass(repr=False)
class Fetched:
    """What is known about some ids. The calls of a batch share it."""

    texts: dict[str, str | None]
    """Fields as JSON, so that callers share no object. None means missing."""
    over_budget: dict[str, CloakroomError]
    error: CloakroomError | None = None
    """Why the other ids are unavailable."""
    reported: bool = False

    def resolved(self, asked: Iterable[Id]) -> Resolved[Id]:
        result = self._sort(asked)
        answered = result.subjects or result.missing or result.over_budget
        if self.error and result.unavailable and not (answered and is_outage(self.error)):
            raise self.error
        refusal = self._refusal(result)
        return replace(result, retry_after=refusal.retry_after) if refusal else result

    def subjects(self, asked: Iterable[Id], on_error: OnError) -> dict[Id, Fields]:
        """Return the people who were found, and report an error instead of raising it."""
        result = self._sort(asked)
        if (error := self.error or self._refusal(result)) and not self.reported:
            self.reported = True
            on_error(error)
        return result.subjects

    def _refusal(self, result: Resolved[Id]) -> CloakroomError | None:
        return self.over_budget[str(canonical(result.over_budget[-1]))] if result.over_budget else None

    def _sort(self, asked: Iterable[Id]) -> Resolved[Id]:
        result: Resolved[Id] = Resolved({}, [], [], [])
        for given in asked:
            id = canonical(given)
            if not id:
                result.invalid.append(given)
            elif id not in self.texts:
                (result.over_budget if id in self.over_budget else result.unavailable).append(given)
            elif text := self.texts[id]:
                result.subjects[given] = json.loads(text)
            else:
                result.missing.append(given)
        return result


def names(asked: Iterable[Id], subjects: dict[Id, Fields], field: str, noun: str, on_error: OnError) -> dict[Id, str]:
    values = {id: subjects.get(id, {}).get(field) for id in asked}
    for value in values.values():
        if isinstance(value, CloakroomError):
            on_error(value)
    return {id: value if value and isinstance(value, str) else label(id, noun) for id, value in values.items()}


def distinct(items: Iterable[Id]) -> tuple[Id, ...]:
    if isinstance(items, str):
        raise TypeError("expected a list, not a string")
    return tuple(dict.fromkeys(items))


def fetch(send: Callable[[Call], Answer], cache: Cache | None, asked: Iterable[object], query: Query) -> Fetched:
    if query.after or query.linearizable:
        cache = None
    key = json.dumps(query)
    ids = distinct(filter(None, map(canonical, asked)))
    texts: dict[str, str | None] = {id: text for id in ids if cache and (text := cache.get(id, key))}
    wanted = [id for id in ids if id not in texts]
    over_budget: dict[str, CloakroomError] = {}
    for start in range(0, len(wanted), MAX_IDS):
        part = wanted[start : start + MAX_IDS]
        begun = time.monotonic()
        try:
            answer = send(_resolve_call(part, query))
        except CloakroomError as error:
            if not query.partial_budget or error.code != "budget":
                return Fetched(texts, over_budget, error)
            over_budget.update(dict.fromkeys(part, error))  # an older node refuses the whole request
            continue
        body = answer.body
        found = {id: json.dumps(body["subjects"][id]) for id in part if id in body["subjects"]}
        if cache:
            cache.keep(found, key, begun)
        texts.update(found)
        texts.update(dict.fromkeys(body.get("missing", ())))
        if refused := body.get("over_budget"):
            refusal = CloakroomError("budget", "some people are over the budget", 429, retry_after=answer.retry_after)
            over_budget.update(dict.fromkeys(refused, refusal))
    if len(texts) + len(over_budget) < len(ids):
        return Fetched(texts, over_budget, CloakroomError("unavailable", "a shard did not answer", 503))
    return Fetched(texts, over_budget)


def fetch_batch(
    fetch_ids: Callable[[Iterable[object], Query], Fetched], calls: Sequence[Iterable[object]], query: Query
) -> list[Fetched]:
    """Answer several calls with one request. If it is refused for its size, let each ask alone, the smallest first."""
    wanted = [distinct(filter(None, map(canonical, ids))) for ids in calls]
    shared = fetch_ids([id for ids in wanted for id in ids], query)
    results = [shared] * len(calls)
    if len(set(wanted)) == 1 or not (shared.over_budget or _refused_for_size(shared)):
        return results
    last = shared
    for number in sorted(range(len(calls)), key=lambda number: len(wanted[number])):
        if not last.error or _refused_for_size(last):  # any other error holds for the remaining calls too
            last = fetch_ids([id for id in wanted[number] if id not in shared.texts], query)
            shared.texts.update(last.texts)
            last.texts = shared.texts
        results[number] = last
    return results


def _refused_for_size(fetched: Fetched) -> bool:
    if not (error := fetched.error):
        return False
    too_slow = any(fault.get("reason", "").startswith("is slow, and one call") for fault in error.faults)
    return too_slow or error.code == "budget" or error.status == 413


def _resolve_call(ids: list[str], query: Query) -> Call:
    body = {"ids": ids, "fields": query.fields, "form": query.form, "purpose": query.purpose}
    bodies = [encode(**body, partial=True), encode(**body)]
    if query.partial_budget:
        bodies.insert(0, encode(**body, partial=True, partial_budget=True))
    return Call(
        "POST",
        "/v1/resolve",
        read_headers(None, query.after, query.linearizable),
        body=bodies[0],
        older_bodies=bodies[1:],
        actor=query.actor,
        about=ids,
        expect="subjects",
        reads=len(ids),
    )
