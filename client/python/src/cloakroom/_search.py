"""Finds, filters and sorts people. Nothing here uses the cache."""

from collections.abc import Callable, Iterable, Iterator, Mapping

from ._call import Answer, Call, encode
from ._errors import CloakroomError
from ._ids import Pseudonym, canonical
from ._types import Arranged, Hits, Id, Order


def pages(search: Callable[[str | None], Hits], cursor: str | None) -> Iterator[Hits]:
    """Call `search` with one cursor after the other."""
    while True:
        page = search(cursor)
        yield page
        if not (cursor := page.cursor):
            break
    if not page.complete:
        raise CloakroomError("incomplete", "the search could not look at everybody")


def only_hit(pages: Iterable[Hits]) -> Pseudonym | None:
    ids: list[Pseudonym] = []
    for page in pages:
        ids += page.ids
        if len(ids) > 1:
            raise CloakroomError("ambiguous", "several people have this value")
        if ids and not page.cursor:
            return ids[0]  # a hit counts even if the search is incomplete
    return None


def arrange(
    send: Callable[[Call], Answer],
    headers: Mapping[str, str | None],
    asked: Iterable[Id],
    field: str,
    contains: str | None,
    order: Order | None,
    locale: str | None,
) -> Arranged[Id]:
    spellings: dict[str | None, list[Id]] = {}
    for given in asked:
        spellings.setdefault(canonical(given), []).append(given)
    invalid = spellings.pop(None, [])
    if not spellings:
        return Arranged([], [], [], invalid)
    about = list(filter(None, spellings))
    body = encode(ids=about, field=field, contains=contains or None, order=order, locale=locale)
    answer = send(Call("POST", "/v1/arrange", headers, body, about=about, expect="ids", reads=len(about))).body

    def as_given(member: str) -> list[Id]:
        return [given for id in answer.get(member, ()) for given in spellings.get(id, ())]

    return Arranged(as_given("ids"), as_given("missing"), as_given("unavailable"), invalid)
