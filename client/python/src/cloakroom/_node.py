"""Speaks HTTP to one address, and keeps its connections."""

import codecs
import os
import random
import re
import socket
import ssl
import threading
import time
from collections.abc import Callable, Generator
from contextlib import contextmanager
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from typing import cast
from urllib.parse import SplitResult

from ._abort import Abort
from ._call import Answer, Call, read_answer
from ._dial import dial, shake_hands
from ._errors import CloakroomError
from ._exchange import REQUEST_ID, Exchange, is_traced
from ._process import is_in_background
from ._response import OwnResponse, Response
from ._tls import Trust
from ._token import Token

_MAX_IDLE = 64
_IDLE_SECONDS = 30

codecs.lookup("idna")  # a connection needs it, and at the end of a program nothing can be imported


class Node:
    def __init__(self, url: SplitResult, token: Token, trust: Trust | None, ip: str = "") -> None:
        self.ip = ip
        self.address = url.netloc + url.path  # for messages
        self.port = url.port or 443
        # The name to look up. The addresses of localhost are one machine.
        self.name = None if re.fullmatch(r"localhost|[\d.]+|.*:.*", url.hostname or "") else url.hostname
        # Random, so that each process prefers another node, however it has seeded `random`. IPv4 comes first.
        self.rank = random.SystemRandom().random() + (":" in ip)
        self._url = url
        self._host = url.netloc.removesuffix(":443" if url.scheme == "https" else ":80")  # as http.client sends it
        self._token = token
        self._trust = trust
        self._pid = os.getpid()
        self._lock = threading.Lock()
        self._idle: list[tuple[HTTPConnection, float]] = []  # with the time of the last use, newest last
        self._closed = False

    def at(self, ip: str) -> "Node":
        """Return a node that connects to `ip`. The Host header and TLS still use the name."""
        return Node(self._url, self._token, self._trust, ip)

    def begin(self, call: Call, seconds: float) -> Answer | Exchange | None:
        """Make a call in this thread, for at most `seconds`. Return its answer, or the exchange for `ask` to finish.

        Return None, having sent nothing, if something could block: a new connection, or the caller's token function.
        Also return None for a write that the application traces.
        """
        if not call.reads and is_traced():
            return None
        usual = not call.once and os.getpid() == self._pid
        if not usual or (token := call.token or self._token.at_hand()) is None or not (connection := self._take()):
            return None
        exchange, answer = Exchange(connection, token), None
        start = f"{call.method} {self._url.path}{call.path} HTTP/1.1\r\nHost: {self._host}\r\n"
        try:
            answer = exchange.run(call, start, _headers(call, token, exchange.request_id), seconds)
        except BaseException:
            connection.close()
            raise
        if answer:
            self._release(connection, True)
        return answer or exchange

    def ask(self, call: Call, abort: Abort, connect_timeout: float, timeout: float, begun: Exchange | None) -> Answer:
        with self.open(call, abort, connect_timeout, timeout, begun) as response:
            return read_answer(response, call, self.address)

    @contextmanager
    def open(
        self,
        call: Call,
        abort: Abort,
        connect_timeout: float,
        timeout: float,
        begun: Exchange | None = None,
        on_token: Callable[[str], object] = lambda _: None,
    ) -> Generator[Response, None, None]:
        """Repeat a request once if the token has changed. That is always safe: a 401 means that nothing was done."""
        token = begun.token if begun else self._token.get() if call.token is None else call.token
        on_token(token)
        with self._request(call, token, abort, connect_timeout, timeout, begun) as response:
            if response.status != 401 or (newer := self._token.get(refused=True)) == token:
                yield response
                return
        on_token(newer)
        with self._request(call, newer, abort, connect_timeout, timeout, None) as response:
            yield response

    @contextmanager
    def _request(
        self, call: Call, token: str, abort: Abort, connect_timeout: float, timeout: float, begun: Exchange | None
    ) -> Generator[Response, None, None]:
        """Send the call, and yield the response.

        A `once` call gets a new connection. If that cannot be made, nothing was sent, and another node may be asked.
        """
        connection = begun.connection if begun else (None if call.once else self._take()) or self._new(connect_timeout)
        request_id = begun.request_id if begun else os.urandom(16).hex()  # `random` may repeat itself after a fork
        sent, reusable = bool(begun), False
        try:
            if not connection.sock:
                self._connect(connection, abort)
            connection.sock.settimeout(timeout)
            with abort.watch(connection.sock):
                if os.getpid() != self._pid:
                    raise ConnectionAbortedError("the process has forked")  # during this call
                sent = True
                if not begun:
                    connection.request(
                        call.method, self._url.path + call.path, call.body, _headers(call, token, request_id)
                    )
                with begun.response(call) if begun else cast(Response, connection.getresponse()) as response:
                    if response.header(REQUEST_ID) not in (request_id, ""):  # a proxy's error page has none
                        raise ConnectionError("the answer belongs to another request")
                    try:
                        yield response
                    finally:
                        reusable = response.isclosed() and not response.will_close
            return
        except (OSError, HTTPException) as error:
            reusable = False
            self._drop_idle()  # they are probably broken too
            # An HTTPException may quote the answer, so only its type is shown.
            reason = str(error) if isinstance(error, OSError) else type(error).__name__
        finally:
            self._release(connection, reusable and not abort.fired.is_set())
        raise CloakroomError(
            "unreachable", f"no answer from {self._url.netloc}: {reason}", outcome_unknown=sent
        ) from None

    def close(self) -> None:
        self._closed = True
        self._drop_idle()

    def _new(self, timeout: float) -> HTTPConnection:
        if self._trust and self._url.scheme == "https":
            connection = HTTPSConnection(self._url.netloc, timeout=timeout, context=self._trust.context())
        else:
            connection = HTTPConnection(self._url.netloc, timeout=timeout)
        connection.response_class = OwnResponse
        return connection

    def _connect(self, connection: HTTPConnection, abort: Abort) -> None:
        if is_in_background():
            self._connect_in_background(connection, abort)
        elif self.name and self._trust:  # a name always has https
            connection.sock = plain = socket.create_connection((self.ip or self.name, self.port), connection.timeout)
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            # A final dot is for DNS. RFC 6066 forbids it in TLS.
            connection.sock = self._trust.context().wrap_socket(plain, server_hostname=self.name.removesuffix("."))
        else:
            connection.connect()

    def _connect_in_background(self, connection: HTTPConnection, abort: Abort) -> None:
        connection.sock = plain = dial(self.ip or connection.host, connection.port, connection.timeout, abort)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if self._trust and self._url.scheme == "https":
            name = connection.host.removesuffix(".")
            secure = self._trust.context().wrap_socket(plain, server_hostname=name, do_handshake_on_connect=False)
            connection.sock = secure
            with abort.watch(secure):
                shake_hands(secure)

    def _take(self) -> HTTPConnection | None:
        """Return a kept connection that the other side has not closed meanwhile."""
        while connection := self._pop_idle():
            if _is_silent(connection.sock):
                return connection
            connection.close()
        return None

    def _pop_idle(self) -> HTTPConnection | None:
        with self._lock:
            while self._idle:
                connection, used = self._idle.pop()
                if time.monotonic() - used < _IDLE_SECONDS:
                    return connection
                connection.close()
        return None

    def _release(self, connection: HTTPConnection, reusable: bool) -> None:
        with self._lock:
            if reusable and not self._closed and len(self._idle) < _MAX_IDLE:
                self._idle.append((connection, time.monotonic()))
            else:
                connection.close()

    def _drop_idle(self) -> None:
        while connection := self._pop_idle():
            connection.close()


def _is_silent(sock: socket.socket) -> bool:
    """Report whether there is nothing to read, not even an end. Unlike a poll, this lets no other greenlet run."""
    try:
        sock.setblocking(False)  # each request sets its own timeout
        sock.recv(1)
    except (BlockingIOError, ssl.SSLWantReadError):
        return True
    except OSError:
        return False
    return False


def _headers(call: Call, token: str, request_id: str) -> dict[str, str]:
    headers = {
        **call.headers,
        "Authorization": token and f"Bearer {token}",
        "Cloakroom-Actor": call.actor,
        "Cloakroom-Drawn": call.drawn.header() if call.drawn else None,
        "Content-Type": "application/json" if call.body else None,
        REQUEST_ID: request_id,
    }
    return {name: value for name, value in headers.items() if value}
