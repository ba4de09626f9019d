"""Interrupts requests that other threads wait for."""

import os
import socket
import threading
from collections.abc import Generator
from contextlib import contextmanager, suppress
from typing import Any


class Abort:
    def __init__(self) -> None:
        self.fired = threading.Event()
        self._pid = os.getpid()
        self._lock = threading.Lock()
        self._sockets: set[socket.socket] = set()

    @contextmanager
    def watch(self, sock: socket.socket) -> Generator[None, None, None]:
        with self._lock:
            if self.fired.is_set():
                raise ConnectionAbortedError
            self._sockets.add(sock)
        try:
            yield
        finally:
            with self._lock:
                self._sockets.remove(sock)

    def fire(self) -> None:
        if os.getpid() != self._pid:
            return  # a shutdown would end the parent's connection too
        with self._lock:
            self.fired.set()
            for sock in self._sockets:
                # SSLSocket.shutdown first drops TLS, so the other thread could send in clear.
                below_tls: Any = super(type(sock), sock) if hasattr(sock, "unwrap") else sock
                with suppress(OSError):
                    below_tls.shutdown(socket.SHUT_RDWR)
