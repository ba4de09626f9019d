"""Mints grants with which a browser reads or writes people itself."""

from collections.abc import Callable, Iterable, Mapping, Sequence

from ._call import Answer, Call, encode
from ._ids import Pseudonym, canonical
from ._resolver import MAX_IDS, distinct
from ._types import BrowserGrant


def pseudonyms(asked: Iterable[object]) -> Sequence[str]:
    """Return the distinct pseudonyms among the ids."""
    ids = distinct(filter(None, map(canonical, distinct(asked))))
    if len(ids) > MAX_IDS:
        raise ValueError(f"one grant covers at most {MAX_IDS} people, not {len(ids)}")
    return ids


def mint(
    send: Callable[[Call], Answer],
    make_id: Callable[[str], Pseudonym],
    headers: Mapping[str, str | None],
    ids: Sequence[str],
    fields: Iterable[str],
    **members: object,
) -> BrowserGrant:
    """Send it as a read, also for a grant to write, because a node stores nothing."""
    body = encode(ids=ids or None, fields=distinct(fields), purpose=headers["Cloakroom-Purpose"], **members)
    call = Call("POST", "/v1/browser-grants", headers, body, about=ids, expect="grant", reads=len(ids) or 1)
    answer = send(call).body
    read = [] if members.get("write") else list(ids)
    return BrowserGrant(answer["grant"], answer.get("expires", ""), read, make_id(answer.get("id", "")))
