"""The middleware that names a request's user in the audit log."""

from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context
from typing import Any

from asgiref.sync import iscoroutinefunction, markcoroutinefunction
from django.contrib.auth.signals import user_logged_out
from django.core.exceptions import SynchronousOnlyOperation
from django.db import connections
from django.http import HttpRequest, StreamingHttpResponse
from django.http.response import HttpResponseBase

from .._options import parse_actor
from ._actor import Source, actor_from, current_actor

_ANONYMOUS = "anonymous"  # a token that requires an actor must still let somebody log in


class ActorMiddleware:
    """Makes the signed-in user's primary key the actor of every read and write of a request."""

    sync_capable = True
    async_capable = True

    def __init__(self, get_response: Callable[[HttpRequest], Any]) -> None:
        self.get_response = get_response
        self.is_async = iscoroutinefunction(get_response)
        if self.is_async:
            markcoroutinefunction(self)

    def __call__(self, request: HttpRequest) -> HttpResponseBase | Awaitable[HttpResponseBase]:
        if self.is_async:
            return self._call_async(request)
        source = _RequestActor(request)
        with actor_from(source):
            response = self.get_response(request)
        return _cover_stream(response, source)

    async def _call_async(self, request: HttpRequest) -> HttpResponseBase:
        source = _RequestActor(request)
        with actor_from(source):
            response = await self.get_response(request)
        return _cover_stream(response, source)


class _RequestActor:
    """Looks at the user for each call, because a login or REST framework sets it inside the view.

    A request that makes no call loads no user. The actor stays after a logout, and after the user's deletion.
    """

    def __init__(self, request: HttpRequest) -> None:
        self.request = request
        self.actor = _ANONYMOUS

    def __call__(self) -> str:
        with actor_from(lambda: self.actor):  # loading the user can itself read a personal field
            try:
                key = self._user_key()
            except SynchronousOnlyOperation:  # an event loop may not ask the database
                with ThreadPoolExecutor(1) as thread:
                    key = thread.submit(copy_context().run, self._user_key_in_thread).result()
        if key is not None:
            self.actor = parse_actor(str(key))
        return self.actor

    def _user_key(self) -> object:
        user = getattr(self.request, "user", None)
        return getattr(user, "pk", None)

    def _user_key_in_thread(self) -> object:
        try:
            return self._user_key()
        finally:
            connections.close_all()


def _cover_stream(response: HttpResponseBase, source: Source) -> HttpResponseBase:
    """A stream's content is computed after the middleware has returned. A file's needs no actor."""
    if not isinstance(response, StreamingHttpResponse) or getattr(response, "file_to_stream", None):
        return response
    content: Any = response.streaming_content
    if response.is_async:
        response.streaming_content = _async_chunks(content, source)
    else:
        response.streaming_content = _chunks(content, source)
    return response


def _chunks(content: Iterator[bytes], source: Source) -> Iterator[bytes]:
    while True:
        with actor_from(source):
            chunk = next(content, None)
        if chunk is None:
            return
        yield chunk


async def _async_chunks(content: AsyncIterator[bytes], source: Source) -> AsyncIterator[bytes]:
    while True:
        with actor_from(source):
            chunk = await anext(content, None)
        if chunk is None:
            return
        yield chunk


def _remember_user(**_: Any) -> None:
    """Django sends this signal before it forgets the user, whose account the view may delete next."""
    current_actor()


user_logged_out.connect(_remember_user)
