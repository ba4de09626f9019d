"""Client for Cloakroom: store personal data under pseudonyms, and turn them back into names."""

from ._asyncio import AsyncCloakroom
from ._cache import CacheOptions, CacheStats
from ._client import Cloakroom
from ._errors import CloakroomError
from ._ids import Pseudonym, from_marker, label, to_marker
from ._types import (
    Arranged,
    BrowserGrant,
    Claimed,
    Fields,
    Found,
    Hidden,
    Hits,
    Person,
    Placeholders,
    Resolved,
    Source,
    Span,
    Written,
)

__all__ = [
    "Arranged",
    "AsyncCloakroom",
    "BrowserGrant",
    "CacheOptions",
    "CacheStats",
    "Claimed",
    "Cloakroom",
    "CloakroomError",
    "Fields",
    "Found",
    "Hidden",
    "Hits",
    "Person",
    "Placeholders",
    "Pseudonym",
    "Resolved",
    "Source",
    "Span",
    "Written",
    "from_marker",
    "label",
    "to_marker",
]
