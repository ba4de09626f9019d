"""Connects from a thread in the background, which delays a fork only while it is inside OpenSSL or the resolver."""

import selectors
import socket
import ssl
from contextlib import suppress

from ._abort import Abort
from ._process import forks_allowed


def dial(host: str, port: int, timeout: float | None, abort: Abort) -> socket.socket:
    """Try each address of the host in turn."""
    *others, last = [str(one[4][0]) for one in socket.getaddrinfo(host, port, 0, socket.SOCK_STREAM)]
    with forks_allowed():
        for ip in others:
            with suppress(OSError):
                return _connect(ip, port, timeout, abort)
        return _connect(last, port, timeout, abort)


def _connect(ip: str, port: int, timeout: float | None, abort: Abort) -> socket.socket:
    """Like `socket.create_connection`, but `abort` ends the wait."""
    family, kind, protocol, _, address = socket.getaddrinfo(ip, port, 0, socket.SOCK_STREAM)[0]
    sock = socket.socket(family, kind, protocol)
    try:
        sock.settimeout(timeout)
        with abort.watch(sock):
            sock.connect(address)
    except BaseException:
        sock.close()
        raise
    return sock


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
