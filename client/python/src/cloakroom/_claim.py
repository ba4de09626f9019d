"""Claims provisional people."""

import time
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from ._call import Answer, Call, encode
from ._cluster import Limits
from ._errors import CloakroomError, is_outage
from ._ids import Pseudonym, canonical
from ._resolver import MAX_IDS
from ._types import Claimed, Id


def claim_all(send: Callable[[Call], Answer], headers: Mapping[str, str | None], asked: Iterable[Id]) -> Claimed[Id]:
    spellings: dict[str | None, list[Id]] = {}
    for given in asked:
        spellings.setdefault(canonical(given), []).append(given)
    result = Claimed[Id]([], [], spellings.pop(None, []), [])
    ids = list(spellings)
    for start in range(0, len(ids), MAX_IDS):
        body = encode(ids=ids[start : start + MAX_IDS])
        answer = send(Call("POST", "/v1/subjects/claim", headers, body, expect="claimed")).body
        for member in "claimed", "value_taken", "missing":
            getattr(result, member).extend(given for id in answer[member] for given in spellings.pop(id, ()))
    result.unavailable.extend(given for rest in spellings.values() for given in rest)
    return result


def finish_sign_up(claim: Callable[[Pseudonym], None], id: Pseudonym, limits: Limits) -> None:
    """Claim the person of a committed row, and repeat that during an outage. An error gets the pseudonym."""
    deadline, retries = time.monotonic() + limits.write_timeout, 0
    while True:
        try:
            return claim(id)
        except CloakroomError as error:
            pause = max(0.25 * 2 ** min(retries, 3), error.retry_after)
            may_pass = error.code == "unavailable" or is_outage(error)
            if not may_pass or retries >= limits.retries or time.monotonic() + pause >= deadline:
                error.pseudonym = id
                raise
        retries += 1
        time.sleep(pause)


def check_claim(result: Claimed[Any]) -> None:
    if result.value_taken:
        raise CloakroomError("value-taken", "the person is kept, but another sign-up has taken over a unique value")
    if result.missing:
        raise CloakroomError("not-found", "the person was never stored, has expired or was erased")
    if result.unavailable:
        raise CloakroomError("unavailable", "the claim got no answer: repeat it later")
