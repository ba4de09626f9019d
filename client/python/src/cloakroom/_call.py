"""A request before it is sent, and its answer."""

import json
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Protocol, cast

from ._errors import bad_answer, problem
from ._options import check_visible

_MAX_ANSWER_BYTES = 80 << 20  # above 1,000 people of 64 KiB


@dataclass(frozen=True)
class Drawn:
    """When the client drew a call's key at random. The people whom that call creates cannot have existed earlier."""

    at: float
    monotonic: float

    @classmethod
    def now(cls) -> "Drawn":
        return cls(time.time(), time.monotonic())

    def header(self) -> str:
        """Return the header Cloakroom-Drawn for an attempt that begins now."""
        return f"at={int(self.at * 1000)}, age={int((time.monotonic() - self.monotonic) * 1000)}"


@dataclass(frozen=True, repr=False)
class Call:
    method: str
    path: str
    headers: Mapping[str, str | None]
    body: bytes | None = None
    actor: str | None = None
    about: Sequence[str] = ()
    """The people whose recent writes a read must see. Without any, it must see everybody's."""
    expect: str = "version"
    """A member that every good answer has."""
    reads: int = 0
    """How many people it reads. A write has none."""
    once: bool = False
    """It is not safe to repeat."""
    token: str | None = None
    """The caller's token, if it is known already."""
    field: str | None = None
    """It is a resolve whose caller needs only the text of this field."""
    drawn: Drawn | None = None
    """It is set only if the call has neither a key nor an id from the caller."""

    def __post_init__(self) -> None:
        for name, value in self.headers.items():
            if value:
                check_visible(name, value)


@dataclass(frozen=True, repr=False)
class Answer:
    status: int
    index: str | None
    body: dict[str, Any]
    retry_after: float
    names: Sequence[str] = ()
    """Instead of `body`: the text of `Call.field` for each person."""
    withheld: Sequence[str] = ()
    renew: str | None = None
    """The header Cloakroom-Renew."""


def encode(**members: object) -> bytes:
    """Make a JSON object of the members that are not None."""
    body = {name: value for name, value in members.items() if value is not None}
    if isinstance(encoded := _dump(body), bytes):
        return encoded
    fields = body.get("fields")
    suspects = cast(dict[object, object], fields) if isinstance(fields, dict) else {}
    for name, value in (*suspects.items(), *body.items()):
        if isinstance(error := _dump(value), Exception):
            raise type(error)(f"{name!r} cannot be sent: {error}")
    raise encoded


def _dump(value: object) -> bytes | TypeError | ValueError:
    """Return JSON, or an error to raise. The original error may hold the value, so it must not be its context."""
    try:
        return json.dumps(value, separators=(",", ":"), ensure_ascii=False, allow_nan=False).encode()
    except UnicodeEncodeError:
        return ValueError("it holds a lone surrogate, so it was probably decoded with the wrong encoding")
    except TypeError:
        return TypeError("it holds a type that JSON lacks; convert a datetime, Decimal or bytes to a string")
    except (ValueError, RecursionError):
        return ValueError("it holds nan, infinity or a huge number, or is nested without end")


def read_headers(purpose: str | None, after: str | None = None, linearizable: bool = False) -> dict[str, str | None]:
    return {
        "Cloakroom-Purpose": purpose,
        "Cloakroom-Index": after,
        "Cloakroom-Consistency": "linearizable" if linearizable else None,
    }


class Readable(Protocol):
    """An HTTP response whose head is parsed."""

    status: int

    def header(self, name: str) -> str: ...

    def read(self, most: int, /) -> bytes: ...


def read_answer(response: Readable, call: Call, address: str) -> Answer:
    text = response.read(_MAX_ANSWER_BYTES)
    status = response.status
    if status == 200 and call.field and (names := plain_names(text, call.field, call.reads)):
        return Answer(status, None, {}, 0, names)
    body = decode(text)
    wait = response.header("Retry-After")
    retry_after = float(wait) if wait.isdecimal() else 0
    if status >= 300:
        raise problem(status, retry_after, body, address)
    if body.get(call.expect) is None:
        raise bad_answer(status, address)
    withheld = response.header("Cloakroom-Withheld").replace(",", " ").split()
    index = response.header("Cloakroom-Index") or None
    renew = response.header("Cloakroom-Renew") or None
    return Answer(status, index, body, retry_after, withheld=withheld, renew=renew)


def plain_names(body: bytes, field: str, count: int) -> list[str] | None:
    """Read the usual answer to a resolve, in which everybody has a name without escapes. It saves a dict for each."""
    try:
        before, _, rest = body.decode().partition(f'"values":[{{"{field}":"')
    except UnicodeDecodeError:
        return None
    values, _, after = rest.rpartition('"}],"missing":[],')
    names = values.split(f'"}},{{"{field}":"')
    usual = before == '{"subjects":{},' and after in ('"invalid":[]}', '"over_budget":[],"invalid":[]}')
    plain = "\\" not in values and '"' not in "".join(names)
    return names if usual and plain and len(names) == count and all(names) else None


def decode(text: bytes) -> dict[str, Any]:
    try:
        body = json.loads(text)
    except (ValueError, RecursionError):
        return {}
    return cast(dict[str, Any], body) if isinstance(body, dict) else {}
