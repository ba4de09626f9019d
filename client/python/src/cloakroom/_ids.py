"""Pseudonyms, their markers and their fallback labels."""

import re
from base64 import b32decode, b32encode
from collections.abc import Sequence
from contextlib import suppress
from importlib import import_module
from typing import Any
from uuid import UUID

_PSEUDONYM = re.compile(r"[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}")
_SHAPE = b"00000000-0000-0000-0000-000000000000 "
_HEX_TO_ZERO = bytes.maketrans(b"0123456789abcdef", b"0" * 16)
_MARKER = re.compile(r"ck[a-z2-7]{26}", re.ASCII | re.IGNORECASE)
_ANY_UUID = re.compile(r"\{?([0-9a-f]{4})[0-9a-f-]{28,32}\}?")


class Pseudonym(str):
    """An id from the cluster. It is a string that also equals its UUID. In a set or dict of UUIDs, look up `.uuid`."""

    __slots__ = ()
    __hash__ = str.__hash__

    @property
    def uuid(self) -> UUID:
        """The id as a UUID."""
        return UUID(self)

    def __eq__(self, other: object) -> bool:
        return str.__eq__(self, str(other) if isinstance(other, UUID) else other)

    def __ne__(self, other: object) -> bool:
        return not self == other

    def __reduce__(self) -> tuple[type[str], tuple[str]]:
        return str, (str(self),)  # a program without this class may read the pickle


def _represent_as_text(representer: Any) -> None:
    """Teach PyYAML's classes to write an id as text. They look a value up by its exact type."""
    if "yaml_representers" in vars(representer):
        representer.add_representer(Pseudonym, _represent)
    for subclass in representer.__subclasses__():
        _represent_as_text(subclass)


def _represent(dumper: Any, id: Pseudonym) -> Any:
    return dumper.represent_data(str(id))


with suppress(ImportError):
    _represent_as_text(import_module("yaml.representer").SafeRepresenter)


def canonical(id: object) -> str | None:
    """Return the id in lower case, or None if it is no pseudonym."""
    text = str(id).lower()
    return text if _PSEUDONYM.fullmatch(text) else None


def canonical_all(ids: Sequence[object]) -> Sequence[str | None]:
    """Do the same for a list. One check of the joined ids takes a tenth of the time of a pattern for each."""
    texts = list(map(str, ids))
    joined = " ".join([*texts, ""]).encode("ascii", "replace")
    shaped = joined.translate(_HEX_TO_ZERO) == _SHAPE * len(texts)
    if shaped and not joined[14 :: len(_SHAPE)].strip(b"4") and not joined[19 :: len(_SHAPE)].strip(b"89ab"):
        return texts
    return list(map(canonical, texts))


def label(id: object, noun: str = "Customer") -> str:
    """Return the fallback label, such as "Customer 63b6". An id that is no UUID gets the noun alone."""
    match = _ANY_UUID.fullmatch(str(id).lower())
    return f"{noun} {match[1]}" if match else noun


def to_marker(id: str | UUID) -> str:
    """Return the marker of a pseudonym: "ck" and 26 characters. Raise ValueError if the id is no pseudonym."""
    text = canonical(id)
    if text is None:
        raise ValueError("expected a pseudonym")
    return "ck" + b32encode(UUID(text).bytes).decode().rstrip("=").lower()


def from_marker(marker: str) -> Pseudonym:
    """Return the pseudonym of a marker in any letter case. Raise ValueError for any other text, also for an alias."""
    if _MARKER.fullmatch(marker):
        id = canonical(UUID(bytes=b32decode(marker[2:].upper() + "======")))
        if id and to_marker(id) == marker.lower():
            return Pseudonym(id)
    raise ValueError("expected a marker")
