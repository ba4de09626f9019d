"""The same calls for asyncio."""

# This class is the other half of Cloakroom, and shares its session and defaults.
# pyright: reportPrivateUsage=false

import asyncio
import contextvars
import copy
import functools
import inspect
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable, Coroutine, Hashable, Iterable, Iterator
from typing import Any, Concatenate, ParamSpec, TypeVar, cast
from uuid import UUID

from ._claim import finish_sign_up
from ._client import Cloakroom
from ._dates import parse_dates
from ._errors import CloakroomError
from ._fallback import as_page
from ._ids import Pseudonym
from ._markers import Format, MarkedTexts, check_people
from ._options import check_at_least
from ._pool import Pool
from ._process import PerProcess
from ._resolver import Fetched, Query, distinct, fetch_batch, listed, names, parse_ids
from ._types import Arranged, Context, Fields, Form, Hidden, Hits, Id, Order, Placeholders, Resolved, Span, SpanUnit

_P = ParamSpec("_P")
_T = TypeVar("_T")
_Batch = tuple[list[Iterable[str | None]], list[contextvars.Context], asyncio.Task[list[Fetched]]]


class AsyncCloakroom:
    """Makes a client's calls awaitable. Reads in one turn of an event loop share a request, if they have one token.

    An instance also has the client's other calls, such as `deposit`, `get` and `erase`. `Cloakroom` describes them.

    Up to `threads` requests run at the same time, and others wait. Cancelling a call does not stop its request.
    """

    def __init__(self, client: Cloakroom, *, threads: int = 256) -> None:
        check_at_least(1, threads=threads)
        # An outage must not fill the loop's own executor, which also looks up host names.
        self._pools = PerProcess(lambda: Pool(threads))
        self._batches: dict[tuple[asyncio.AbstractEventLoop, Query], _Batch] = {}
        self._is_view = False
        self._by_caller = client._token_is_function
        self._bind(client)

    def as_actor(self, actor: str) -> "AsyncCloakroom":
        """See `Cloakroom.as_actor`. The view shares the threads too."""
        view = copy.copy(self)
        view._is_view = True
        view._bind(self._client.as_actor(actor))
        return view

    def _bind(self, client: Cloakroom) -> None:
        self._client = client
        self.get = self._in_thread(client.get)
        self.search = self._in_thread(client.search)
        self.search_pages = self._pages_in_thread(client.search_pages)
        self.find_by_email = self._in_thread(client.find_by_email)
        self.deposit = self._in_thread(client.deposit)
        self.claim = self._in_thread(client.claim)
        self.claim_all = self._ids_in_thread(client.claim_all)
        self.update = self._in_thread(client.update)
        self.erase = self._in_thread(client.erase)
        self.schedule_erasure = self._in_thread(client.schedule_erasure)
        self.erasure_status = self._in_thread(client.erasure_status)
        self.cancel_erasure = self._in_thread(client.cancel_erasure)
        self.find_or_create = self._in_thread(client.find_or_create)
        self.look_up = self._in_thread(client.look_up)
        self.tie_source = self._in_thread(client.tie_source)
        self.mint_read = self._ids_in_thread(client.mint_read)
        self.mint_deposit = self._in_thread(client.mint_deposit)
        self.mint_update = self._in_thread(client.mint_update)
        self.reveal = self._in_thread(client.reveal)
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
        context: Context | None = None,
    ) -> str:
        """Return the name, or the fallback label."""
        found = await self.names(
            [id],
            field=field,
            noun=noun,
            form=form,
            purpose=purpose,
            after=after,
            linearizable=linearizable,
            context=context,
        )
        return found[id]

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
        context: Context | None = None,
    ) -> dict[Id, str]:
        """See `Cloakroom.names`."""
        given, query = listed(ids), self._client._names_query(field, form, purpose, after, linearizable)
        if cached := self._client._cached_names(given, query, context):
            await asyncio.sleep(0)  # a loop over cached pages must let other tasks run
            return cached
        asked = parse_ids(given)
        if fetched := self._client._session.fetch_if_hung(asked.values(), query):
            await asyncio.sleep(0)
        else:
            with as_page():
                fetched = await self._join(asked.values(), self._client._session.for_labels(query))
        subjects = fetched.subjects(asked, self._client._on_error)
        await self._open(subjects, [field], context, several=len(asked) > 1)
        return names(asked, subjects, field, noun or self._client._noun, self._client._on_error)

    async def resolve(
        self,
        ids: Iterable[Id],
        fields: Iterable[str],
        *,
        form: Form | None = None,
        purpose: str | None = None,
        after: str | None = None,
        linearizable: bool = False,
        partial_budget: bool | None = None,
        context: Context | None = None,
    ) -> Resolved[Id]:
        """See `Cloakroom.resolve`."""
        asked = parse_ids(ids)
        query = self._client._query(fields, form, purpose, after, linearizable, partial_budget)
        result = (await self._join(asked.values(), query)).resolved(asked)
        await self._open(result.subjects, query.fields, context, several=len(asked) > 1)
        parse_dates(result.subjects, self._client._dates)
        return result

    async def arrange(
        self,
        ids: Iterable[Id],
        field: str,
        *,
        contains: str | None = None,
        order: Order | None = None,
        locale: str | None = None,
        purpose: str | None = None,
        after: str | None = None,
        linearizable: bool = False,
    ) -> Arranged[Id]:
        """See `Cloakroom.arrange`."""
        asked = distinct(ids)  # here, because a database cursor may belong to this thread
        return await self._in_thread(
            lambda: self._client.arrange(
                asked,
                field,
                contains=contains,
                order=order,
                locale=locale,
                purpose=purpose,
                after=after,
                linearizable=linearizable,
            )
        )()

    async def sign_up(
        self,
        fields: Fields,
        key: str,
        commit: Callable[[Pseudonym], Awaitable[_T] | _T],
        *,
        domain: str | None = None,
        context: str | None = None,
    ) -> _T:
        """See `Cloakroom.sign_up`. `commit` runs in the caller's task, and may be asynchronous.

        Once `commit` has returned, the person is claimed even if the task is cancelled. A cancellation inside `commit`
        counts as its failure, so wrap the call in `asyncio.shield` if your database may commit all the same.
        """
        id = await self._in_thread(self._client._begin_sign_up)(fields, key, domain, context)
        result = commit(id)
        row = cast(_T, await result if inspect.isawaitable(result) else result)
        claim = self._pools.get().submit(lambda: finish_sign_up(self._client.claim, id, self._client._session.limits))
        await asyncio.shield(asyncio.wrap_future(claim))
        return row

    async def hide(
        self,
        text: str,
        people: Iterable[str | UUID],
        fields: Iterable[str],
        *,
        map: Placeholders | None = None,
        spans: Iterable[Span] = (),
        span_unit: SpanUnit = "code-point",
        purpose: str | None = None,
    ) -> Hidden:
        """See `Cloakroom.hide`."""
        ids = distinct(people)  # here, because a database cursor may belong to this thread
        return await self._in_thread(self._client.hide)(
            text, ids, fields, map=map, spans=spans, span_unit=span_unit, purpose=purpose
        )

    async def reveal_stream(
        self, chunks: AsyncIterable[str], map: Placeholders, *, purpose: str | None = None
    ) -> AsyncIterator[str]:
        """See `Cloakroom.reveal_stream`."""
        revealer = await self._in_thread(self._client._revealer)(map, purpose)
        async for chunk in chunks:
            if part := revealer.feed(chunk):
                yield part
        if rest := revealer.feed("", last=True):
            yield rest

    async def reveal_markers(
        self,
        texts: Iterable[str],
        people: Iterable[object] | Callable[[list[str]], Awaitable[Iterable[object]] | Iterable[object]],
        *,
        format: Format | None = None,
        field: str = "display_name",
        noun: str | None = None,
        form: Form | None = None,
        purpose: str | None = None,
        after: str | None = None,
        linearizable: bool = False,
        context: Context | None = None,
    ) -> list[str]:
        """See `Cloakroom.reveal_markers`. A function as `people` runs in the caller's task, and may be asynchronous."""
        check_people(people)
        marked = MarkedTexts(texts)
        if not marked.mentioned():
            return marked.texts
        allowed = people(marked.mentioned()) if callable(people) else people
        if inspect.isawaitable(allowed):
            allowed = await allowed
        ids = marked.mentioned_among(allowed)
        found = await self.names(
            ids,
            field=field,
            noun=noun,
            form=form,
            purpose=purpose,
            after=after,
            linearizable=linearizable,
            context=context,
        )
        return marked.replace(found, noun or self._client._noun, format)

    def close(self) -> None:
        """Close the client too. This does not block. On a view, do nothing."""
        if not self._is_view:
            self._client.close()
            self._pools.get().close()

    async def __aenter__(self) -> "AsyncCloakroom":
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    async def _open(
        self, people: dict[Id, Fields], fields: Iterable[str], context: Context | None, several: bool
    ) -> None:
        """Decrypt in a thread, because a page of values would hold up the loop."""
        sealing = self._client._sealing
        if sealing.among(fields):
            await self._in_thread(lambda: sealing.open(people, context, several))()

    async def _join(self, asked: Iterable[str | None], query: Query) -> Fetched:
        """Never join a request that is under way: it may have begun before an erasure."""
        key = asyncio.get_running_loop(), query  # a forked process has a new loop, and leaves the parent's batches
        if key not in self._batches or self._batches[key][2].done():
            self._batches[key] = ([], [], asyncio.create_task(self._flush(query)))
        calls, contexts, task = self._batches[key]
        number = len(calls)
        calls.append(asked)
        if self._by_caller:
            contexts.append(contextvars.copy_context())
        return (await asyncio.shield(task))[number]  # a cancelled caller must not cancel the others

    async def _flush(self, query: Query) -> list[Fetched]:
        key = asyncio.get_running_loop(), query
        try:
            await asyncio.sleep(0)  # an eager task starts before the batch is filled
        finally:
            calls, contexts, _ = self._batches.pop(key)
        if contexts:
            return await self._fetch_by_token(calls, contexts, query)
        return await self._in_thread(fetch_batch)(self._client._session.fetch, calls, query)

    async def _fetch_by_token(
        self, calls: list[Iterable[str | None]], contexts: list[contextvars.Context], query: Query
    ) -> list[Fetched]:
        """Make one request for each token. The token function runs once for callers whose variables are the same."""
        session, pool = self._client._session, self._pools.get()

        def start(context: contextvars.Context, function: Callable[..., _T], *args: object) -> asyncio.Future[_T]:
            return asyncio.wrap_future(context.run(pool.submit, functools.partial(function, *args)))

        def fetch(token: str | CloakroomError, numbers: list[int]) -> dict[int, Fetched]:
            if isinstance(token, CloakroomError):
                return dict.fromkeys(numbers, Fetched({}, {}, token))
            fetched = fetch_batch(session.fetch, [calls[number] for number in numbers], query._replace(token=token))
            return dict(zip(numbers, fetched, strict=True))

        keys = [frozenset((variable, id(value)) for variable, value in one.items()) for one in contexts]
        alike = dict(zip(keys, contexts, strict=True))
        tokens = {key: start(one, session.token.within, session.limits.read_timeout) for key, one in alike.items()}
        groups: dict[str | CloakroomError, list[int]] = {}
        for number, key in enumerate(keys):
            groups.setdefault(await tokens[key], []).append(number)
        parts = await asyncio.gather(
            *(start(contexts[group[0]], fetch, token, group) for token, group in groups.items())
        )
        results = {number: fetched for part in parts for number, fetched in part.items()}
        return [results[number] for number in range(len(calls))]

    def _in_thread(self, function: Callable[_P, _T]) -> Callable[_P, Coroutine[Any, Any, _T]]:
        @functools.wraps(function)
        async def call(*args: _P.args, **kwargs: _P.kwargs) -> _T:
            return await asyncio.wrap_future(self._pools.get().submit(lambda: function(*args, **kwargs)))

        return call

    def _ids_in_thread(
        self, function: Callable[Concatenate[Iterable[Hashable], _P], _T]
    ) -> Callable[Concatenate[Iterable[Hashable], _P], Coroutine[Any, Any, _T]]:
        @functools.wraps(function)
        async def call(ids: Iterable[Hashable], *args: _P.args, **kwargs: _P.kwargs) -> _T:
            # The ids are read here, because a database cursor may belong to this thread.
            return await self._in_thread(function)(distinct(ids), *args, **kwargs)

        return call

    def _pages_in_thread(self, function: Callable[_P, Iterator[Hits]]) -> Callable[_P, AsyncIterator[Hits]]:
        @functools.wraps(function)
        async def call(*args: _P.args, **kwargs: _P.kwargs) -> AsyncIterator[Hits]:
            pages = function(*args, **kwargs)
            while page := await self._in_thread(lambda: next(pages, None))():
                yield page

        return call
