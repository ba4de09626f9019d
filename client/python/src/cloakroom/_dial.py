"""Connects from a thread in the background, which delays a fork only while it is inside OpenSSL or the resolver."""

import selectors
import socket
import ssl
from contextlib import suppress

from ._process import forks_allowed


def dial(host: str, port: int, timeout: float | None) -> socket.socket:
    """Try each address of the host in turn."""
    *others, last = [str(one[4][0]) for one in socket.getaddrinfo(host, port, 0, socket.SOCK_STREAM)]
    with forks_allowed():
        for ip in others:
            with suppress(OSError):
                return socket.create_connection((ip, port), timeout)
        return socket.create_connection((last, port), timeout)


def shake_hands(sock: ssl.SSLSocket) -> None:
    """Make the TLS handshake. Each wait may take the socket's timeout."""
    timeout = sock.gettimeout()
    sock.setblocking(False)
    while event := _continue_handshake(sock):
        with selectors.DefaultSelector() as selector, forks_allowed():
            selector.register(sock, event)
            if not selector.select(timeout):
                raise TimeoutError("timed out")
    sock.settimeout(timeout)


def _continue_handshake(sock: ssl.SSLSocket) -> int:
    """Return the event to wait for, or 0 at the end."""
    try:
        sock.do_handshake()
    except ssl.SSLWantReadError:
        return selectors.EVENT_READ
    except ssl.SSLWantWriteError:
        return selectors.EVENT_WRITE
    return 0
