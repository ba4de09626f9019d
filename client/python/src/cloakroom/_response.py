"""The responses of http.client, as a proxy may send them and as a process that forks must read them."""

import io
import os
import select
import selectors
import socket
from http.client import HTTPException, HTTPResponse
from typing import Any

from ._process import forks_allowed

_MAX_INTERIM_ANSWERS = 10


class Response(HTTPResponse):
    """Adds two rules that http.client lacks.

    Any number of interim answers may come first (RFC 9110, 15.2), and white space after a header's value is no part of
    it (RFC 9112, 5).
    """

    def begin(self) -> None:
        for _ in range(_MAX_INTERIM_ANSWERS + 1):
            super().begin()
            if self.status >= 200:
                break
            vars(self)["headers"] = None  # otherwise http.client takes the response for begun
        else:
            raise HTTPException("too many interim answers")
        if not self.chunked and self.header("Transfer-Encoding").lower() == "chunked":
            self.chunked = True
            self.chunk_left = None
            self.length = None

    def header(self, name: str) -> str:
        """Return the header's value, or "" if there is none."""
        return self.getheader(name, "").strip(" \t")


class OwnResponse(Response):
    """Greenlets survive a fork. In the child, one that waits here would take the parent's answer or events."""

    def __init__(self, sock: socket.socket, *args: Any, received: bytes = b"", **kwargs: Any) -> None:
        """`received` is the beginning of the response, which the caller has already read."""
        super().__init__(sock, *args, **kwargs)
        self.fp = io.BufferedReader(_Reader(sock, self.fp.detach(), received))


def wait_for_data(sock: socket.socket, timeout: float | None, pid: int) -> bool:
    """Wait without reading, so that the process can be checked before the read."""
    ready = getattr(sock, "pending", int)()  # TLS has decrypted more than was read
    if not ready and hasattr(select, "poll"):  # a selector would take 10 µs more
        poller = select.poll()
        poller.register(sock, select.POLLIN)
        ready = poller.poll(None if timeout is None else timeout * 1000)
    elif not ready:
        with selectors.DefaultSelector() as selector:
            selector.register(sock, selectors.EVENT_READ)
            ready = selector.select(timeout)
    if os.getpid() != pid:
        raise ConnectionAbortedError("the process has forked")
    return bool(ready)


class _Reader(io.RawIOBase):
    def __init__(self, sock: socket.socket, raw: io.RawIOBase, received: bytes) -> None:
        self._sock = sock
        self._raw = raw
        self._received = io.BytesIO(received)
        self._pid = os.getpid()

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int | None:
        if count := self._received.readinto(buffer):
            return count
        with forks_allowed():
            ready = wait_for_data(self._sock, self._sock.gettimeout(), self._pid)
        if not ready:
            raise TimeoutError("timed out")
        return self._raw.readinto(buffer)

    def close(self) -> None:
        self._raw.close()
        super().close()
