"""The error of a failed call, and how an answer becomes one."""

import functools
import logging
import math
import re
import sys
import time
import traceback
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, ParamSpec, TypeVar

from ._ids import Pseudonym

_P = ParamSpec("_P")
_T = TypeVar("_T")


@dataclass(eq=False)
class CloakroomError(Exception):
    """A failed call. Its text holds no value, query, pseudonym or token."""

    code: str
    """The server's problem type, such as "denied" or "value-taken".

    The client adds "unreachable", "bad-answer", "closed", "no-token", "incomplete", "ambiguous", "cannot-seal"
    and "cannot-open".
    """
    message: str
    status: int = 0
    """The HTTP status, or 0 if there was no answer."""
    outcome_unknown: bool = False
    """The write may have been applied."""
    retry_after: float = 0
    """How many seconds the server asks you to wait."""
    instance: str | None = None
    """The request's id, which an operator can look up."""
    faults: Sequence[Mapping[str, str]] = ()
    """The `field` and `reason` of each value that does not fit the schema, or cannot be sealed or opened."""
    pseudonym: Pseudonym | None = field(default=None, repr=False)
    """The pseudonym of a sign-up that failed after its row was committed.

    With `erase_at`, it is the id for `cancel_erasure`, if the person has one in the login's domain.
    """
    erase_at: str | None = None
    """With "erased" from a login: the person awaits erasure, which is due at this RFC 3339 time."""

    @property
    def too_short(self) -> bool:
        """The text of a search is too short, or only punctuation. The code is "malformed"."""
        empty = "contains is empty" in self.message  # an empty text gets no fault
        return self.code == "malformed" and (empty or any(one.get("reason") == "too short" for one in self.faults))

    def __str__(self) -> str:
        return self.message


OnError = Callable[[CloakroomError], object]


def hides_variables(function: Callable[_P, _T]) -> Callable[_P, _T]:
    """Remove the local variables from the frames of an exception, for error trackers other than Django's report."""

    @functools.wraps(function)
    def call(*args: _P.args, **kwargs: _P.kwargs) -> _T:
        handled = sys.exc_info()[1]  # clearing its frames would end a coroutine that waits for this call
        try:
            return function(*args, **kwargs)
        except BaseException as error:
            del args, kwargs
            cause: BaseException | None = error
            while cause and cause is not handled:
                traceback.clear_frames(cause.__traceback__)
                cause = cause.__context__
            raise

    return call


def field_error(code: str, field: str, reason: str) -> CloakroomError:
    return CloakroomError(code, f"{field} {reason}", faults=[{"field": field, "reason": reason}])


def bad_answer(status: int, address: str = "") -> CloakroomError:
    message = f"the answer ({status}) is not Cloakroom's"
    if address:
        message += f": it came from {address}"
    return CloakroomError("bad-answer", message, status, outcome_unknown=not 300 <= status < 500)


def problem(status: int, retry_after: float, body: Mapping[str, Any], address: str = "") -> CloakroomError:
    """Quote only Cloakroom's own problems, because a proxy's page may repeat the request."""
    code = re.search(r"/problems/([a-z-]+)$", str(body.get("type")))
    if not code:
        return bad_answer(status, address)
    faults: Sequence[Mapping[str, str]] = body.get("faults") or ()
    reasons = "; ".join(f"{fault.get('field', '')} {fault.get('reason')}".strip() for fault in faults[:3])
    if code[1] == "no-route":
        reasons = f"the client's address is {address}"
    return CloakroomError(
        code[1],
        ": ".join(str(part) for part in (body.get("title"), body.get("detail"), reasons) if part),
        status,
        outcome_unknown=status >= 500 and status != 503,
        retry_after=retry_after,
        instance=body.get("instance"),
        faults=faults,
        pseudonym=Pseudonym(body["id"]) if "id" in body else None,
        erase_at=body.get("erase_at"),
    )


def is_outage(error: CloakroomError) -> bool:
    """Tell a failure of the node or the network from a refusal of the request."""
    return error.code == "unreachable" or error.status > 501 or 200 <= error.status < 300


def is_node_refusal(error: CloakroomError | None) -> bool:
    """Tell a node's own answer in an outage from a proxy's page, and from no answer."""
    return error is not None and error.status > 501 and error.code != "bad-answer"


def warner() -> OnError:
    """Return the default `on_error`, which logs each code once a minute."""
    quiet_until: dict[str, float] = {}

    def warn(error: CloakroomError) -> None:
        if time.monotonic() >= quiet_until.get(error.code, -math.inf):
            quiet_until[error.code] = time.monotonic() + 60
            logging.getLogger("cloakroom").warning("cloakroom: %s", error.message)

    return warn
