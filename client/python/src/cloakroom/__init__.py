"""Client for Cloakroom: store personal data under pseudonyms, and turn them back into names."""

from ._asyncio import AsyncCloakroom
from ._cache import CacheOptions, CacheStats
from ._client import Cloakroom
from ._errors import CloakroomError
from ._ids import from_marker, label, to_marker
from ._types import Arranged, BrowserGrant, Fields, Found, Hits, Person, Resolved, Source, Written

__all__ = [
    "Arranged",
    "AsyncCloakroom",
    "BrowserGrant",
    "CacheOptions",
    "CacheStats",
    "Cloakroom",
    "CloakroomError",
    "Fields",
    "Found",
    "Hits",
    "Person",
    "Resolved",
    "Source",
    "Written",
    "from_marker",
    "label",
    "to_marker",
]
