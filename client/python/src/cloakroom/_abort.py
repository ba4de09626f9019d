"""Interrupts requests that other threads wait for."""

import socket
import threading
from collections.abc import Generator
from contextlib import contextmanager, suppress


class Abort:
    def __init__(self) -> None:
        self.fired = threading.Event()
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
        with self._lock:
            self.fired.set()
            for sock in self._sockets:
                with suppress(OSError):
                    # SSLSocket.shutdown first drops TLS, so the other thread could send in clear.
                    socket.socket.shutdown(sock, socket.SHUT_RDWR)
