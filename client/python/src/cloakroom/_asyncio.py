"""The same calls for asyncio."""

# This class is the other half of Cloakroom, and shares its session and defaults.
# pyright: reportPrivateUsage=false

import asyncio
import functools
from collections.abc import Callable, Coroutine, Hashable, Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import Any, ParamSpec, TypeVar

from ._client import Cloakroom
from ._resolver import Fetched, Query, distinct
from ._types import Form, Id, Resolved

_P = ParamSpec("_P")
_T = TypeVar("_T")


class AsyncCloakroom:
    """Makes a client's calls awaitable, for one event loop. Reads in one turn of the loop share a request.

    Up to `threads` requests run at the same time, and others wait. Cancelling a call does not stop its request.
    """

    def __init__(self, client: Cloakroom, *, threads: int = 256) -> None:
        self._client = client
        # An outage must not fill the loop's own executor, which also looks up host names.
        self._executor = ThreadPoolExecutor(threads, "cloakroom")
        self._batches: dict[Query, tuple[list[object], asyncio.Task[Fetched]]] = {}
        self.get = self._in_thread(client.get)
        self.deposit = self._in_thread(client.deposit)
        self.update = self._in_thread(client.update)
        self.erase = self._in_thread(client.erase)
        self.find_or_create = self._in_thread(client.find_or_create)
        self.look_up = self._in_thread(client.look_up)
        self.tie_source = self._in_thread(client.tie_source)
        self.cache_stats = client.cache_stats

    async def name(
        self,
        id: Hashable,
        *,
        field: str = "display_name",
        noun: str | None = None,
        form: Form | None = None,
        purpose: str | None = None,
        after: str | None = None,
        linearizable: bool = False,
    ) -> str:
        """Return the name, or the fallback label."""
        names = await self.names(
            [id], field=field, noun=noun, form=form, purpose=purpose, after=after, linearizable=linearizable
        )
        return names[id]

    async def names(
        self,
        ids: Iterable[Id],
        *,
        field: str = "display_name",
        noun: str | None = None,
        form: Form | None = None,
        purpose: str | None = None,
        after: str | None = None,
        linearizable: bool = False,
    ) -> dict[Id, str]:
        """See `Cloakroom.names`."""
        asked = distinct(ids)
        fetched = await self._join(asked, Query((field,), form, purpose or self._client._purpose, after, linearizable))
        return fetched.names(asked, field, noun or self._client._noun, self._client._on_error)

    async def resolve(
        self,
        ids: Iterable[Id],
        fields: Iterable[str],
        *,
        form: Form | None = None,
        purpose: str | None = None,
        after: str | None = None,
        linearizable: bool = False,
    ) -> Resolved[Id]:
        """See `Cloakroom.resolve`."""
        asked = distinct(ids)
        query = Query(distinct(fields), form, purpose or self._client._purpose, after, linearizable)
        return (await self._join(asked, query)).resolved(asked)

    def close(self) -> None:
        """Close the client too. This does not block."""
        self._client.close()
        self._executor.shutdown(wait=False)

    async def __aenter__(self) -> "AsyncCloakroom":
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    async def _join(self, asked: Iterable[object], query: Query) -> Fetched:
        """Never join a request that is under way: it may have begun before an erasure."""
        if query not in self._batches:
            self._batches[query] = ([], asyncio.create_task(self._flush(query)))
        ids, task = self._batches[query]
        ids.extend(asked)
        return await asyncio.shield(task)  # a cancelled caller must not cancel the others

    async def _flush(self, query: Query) -> Fetched:
        try:
            await asyncio.sleep(0)  # an eager task starts before the batch is filled
        finally:
            ids, _ = self._batches.pop(query)
        return await self._in_thread(self._client._session.fetch)(ids, query)

    def _in_thread(self, function: Callable[_P, _T]) -> Callable[_P, Coroutine[Any, Any, _T]]:
        @functools.wraps(function)
        async def call(*args: _P.args, **kwargs: _P.kwargs) -> _T:
            return await asyncio.wrap_future(self._executor.submit(function, *args, **kwargs))

        return call
