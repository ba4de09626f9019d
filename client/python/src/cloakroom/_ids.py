"""Pseudonyms and their fallback labels."""

import re

_PSEUDONYM = re.compile(r"[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}")
_ANY_UUID = re.compile(r"\{?([0-9a-f]{4})[0-9a-f-]{28,32}\}?")


def canonical(id: object) -> str | None:
    """Return the id in lower case, or None if it is no pseudonym."""
    text = str(id).lower()
    return text if _PSEUDONYM.fullmatch(text) else None


def label(id: object, noun: str = "Customer") -> str:
    """Return the fallback label, such as "Customer 63b6". An id that is no UUID gets the noun alone."""
    match = _ANY_UUID.fullmatch(str(id).lower())
    return f"{noun} {match[1]}" if match else noun
