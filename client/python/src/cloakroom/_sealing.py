"""Applies the option `sealed` to the fields of calls. Without that option, it only converts dates."""

import hashlib
from collections.abc import Iterable
from typing import TYPE_CHECKING, Any
from uuid import UUID

from ._dates import to_text
from ._errors import CloakroomError, field_error
from ._ids import canonical
from ._types import Context, Fields, Id

if TYPE_CHECKING:
    from .sealed import Sealer


class Sealing:
    def __init__(self, sealer: "Sealer | None") -> None:
        if sealer is not None and not hasattr(sealer, "seal"):
            raise TypeError("sealed must be a Sealer")
        self._sealer = sealer

    def among(self, names: Iterable[str]) -> list[str]:
        """Return the names of sealed fields."""
        return [name for name in names if name in self._sealer] if self._sealer else []

    def concerns(self, names: Iterable[str], context: Context | None) -> bool:
        """Report whether `open` may change or refuse a read of these fields."""
        return bool(self._sealer and (isinstance(context, str) or self.among(names)))

    def seal(self, fields: Fields, context: str | None) -> dict[str, Any]:
        """Return the fields as they may be sent."""
        sent = {name: to_text(value) for name, value in dict(fields).items()}
        for name in self.among(sent):
            if self._sealer and sent[name] is not None:
                sent[name] = self._sealer.seal(name, sent[name], context)
        return sent

    def pseudonym(self, fields: Fields, idempotency_key: str) -> str | None:
        """Return the pseudonym for a deposit, or None if it has no sealed value.

        A repeated key must give the same pseudonym in every process, or it would create a second person. So the key
        must be as random as a pseudonym.
        """
        names = [name for name in self.among(fields) if fields[name] is not None]
        if not names:
            return None
        if not canonical(idempotency_key):
            reason = "cannot be sealed: the idempotency key of a deposit must be a random UUID"
            raise field_error("cannot-seal", names[0], reason)
        digest = hashlib.sha256(f"cloakroom/sealed/id\0{idempotency_key}".encode()).digest()
        return str(UUID(bytes=digest[:16], version=4))

    def open(self, people: dict[Id, Fields], context: Context | None, several: bool) -> None:
        """Replace each sealed value with its plaintext, or with the error that kept it closed."""
        if not self._sealer:
            return
        if isinstance(context, str) and several:
            raise TypeError("for several people, context must be a function")
        for id, fields in people.items():
            if not (names := self.among(fields)):
                continue
            given = context(id) if callable(context) else context
            people[id] = opened = dict(fields)
            for name in names:
                try:
                    opened[name] = self._sealer.open(name, fields[name], str(id).lower() if given is None else given)
                except CloakroomError as error:
                    opened[name] = error.with_traceback(None)  # its frames hold the other people's values

    def refuse_query(self, field: str) -> None:
        """A query would carry a part of the value in clear."""
        if self.among([field]):
            raise field_error("cannot-seal", field, "is sealed, so a node cannot search or sort it")
