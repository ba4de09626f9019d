"""A response that only the process that asked can read."""

import io
import os
import selectors
import socket
from http.client import HTTPResponse
from typing import Any


class OwnResponse(HTTPResponse):
    """Greenlets survive a fork. In the child, one that waits here would take the parent's answer or events."""

    def __init__(self, sock: socket.socket, *args: Any, **kwargs: Any) -> None:
        super().__init__(sock, *args, **kwargs)
        self.fp = io.BufferedReader(_Reader(sock, self.fp.detach()))


class _Reader(io.RawIOBase):
    def __init__(self, sock: socket.socket, raw: io.RawIOBase) -> None:
        self._sock = sock
        self._raw = raw
        self._pid = os.getpid()

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int | None:
        """Wait first and read afterwards, so that the process can be checked in between."""
        ready = self._wait()
        if os.getpid() != self._pid:
            raise ConnectionAbortedError("the process has forked")
        if not ready:
            raise TimeoutError("timed out")
        return self._raw.readinto(buffer)

    def close(self) -> None:
        self._raw.close()
        super().close()

    def _wait(self) -> bool:
        if getattr(self._sock, "pending", int)():  # TLS has decrypted more than was read
            return True
        with selectors.DefaultSelector() as selector:
            selector.register(self._sock, selectors.EVENT_READ)
            return bool(selector.select(self._sock.gettimeout()))
