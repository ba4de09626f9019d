"""Parses the bytes of an answer that have arrived, without waiting for more.

http.client adds a quarter to the time of a page. So httptools does it, if that is installed.
"""

import io
import socket
from http.client import HTTPException
from importlib import import_module
from typing import Any, cast

from ._call import Readable
from ._response import Response

try:
    httptools: Any = import_module("httptools")
except ImportError:
    httptools = None


class UnusualError(Exception):
    """The answer is damaged, has no length, ends its connection, or has something before or after it."""


def parse(data: bytes) -> Readable | None:
    """Return the answer, or None if a part of its body is missing. `data` has at least its head."""
    if httptools:
        return _Parsed().feed(data)
    stream = _Received(data)
    response = Response(cast(socket.socket, stream))
    try:
        response.begin()
    except HTTPException:
        raise UnusualError from None
    arrived = len(data) - stream.tell()
    if response.will_close or response.length is None or arrived > response.length:
        raise UnusualError
    return response if arrived == response.length else None


class _Received(io.BytesIO):
    """Takes the place of the socket, so that http.client never waits."""

    def makefile(self, _mode: str) -> "_Received":
        return self


class _Parsed:
    """Collects what httptools reports."""

    def __init__(self) -> None:
        self._parser: Any = httptools.HttpResponseParser(self)
        self._headers: dict[bytes, bytes] = {}
        self._body = b""
        self._is_whole = False
        self.status = 0

    def feed(self, data: bytes) -> "_Parsed | None":
        try:
            self._parser.feed_data(data)
        except httptools.HttpParserCallbackError as error:
            raise error.__context__ from None  # ours, or that of a signal's handler
        except (httptools.HttpParserError, httptools.HttpParserUpgrade):
            raise UnusualError from None
        finally:
            del self._parser  # the two refer to each other, which would keep the values until a garbage collection
        return self if self._is_whole else None

    def on_message_begin(self) -> None:
        if self.status:
            raise UnusualError

    def on_header(self, name: bytes, value: bytes) -> None:
        name = name.lower()
        if name in self._headers:
            value = self._headers[name] + b", " + value
        self._headers[name] = value

    def on_headers_complete(self) -> None:
        self.status = self._parser.get_status_code()
        if b"content-length" not in self._headers or not self._parser.should_keep_alive():
            raise UnusualError

    def on_body(self, part: bytes) -> None:
        self._body += part

    def on_message_complete(self) -> None:
        self._is_whole = True

    def header(self, name: str) -> str:
        return self._headers.get(name.lower().encode(), b"").decode("latin-1").strip(" \t")

    def read(self, _most: int, /) -> bytes:
        return self._body
