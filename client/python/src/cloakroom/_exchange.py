"""Makes a request on an open connection, in the caller's thread.

A thread and http.client take 400 µs for each request. So the caller itself sends a call, and takes the answer if it is
the usual one and comes soon. In every other case, a thread and http.client continue with the bytes so far.
"""

import http.client
import os
import re
import signal
import time
import traceback
from collections.abc import Mapping
from http.client import HTTPConnection, HTTPResponse
from types import FunctionType

from ._call import Answer, Call, decode, plain_names
from ._response import OwnResponse, wait_for_data

_MAX_REQUEST_BYTES = 8 << 10  # fits the socket's buffer, so sending does not wait
_MAX_ANSWER_BYTES = 256 << 10
_TIMER_ERROR = 0.01  # the timers of gevent and eventlet may end a little early
_TRACED_METHODS = "request", "putrequest", "endheaders", "send", "getresponse"
_HEAD_END = b"\r\n\r\n"
_PLAIN_HEAD = re.compile(rb"HTTP/1\.1 (20[0-2]) [ -~]*(?:\r\n[!-9;-~]+:[ -~]*)*")
_INDEX = re.compile(rb"\r\ncloakroom-index: *([^\r]*)", re.IGNORECASE)
_RENEW = re.compile(rb"\r\ncloakroom-renew: *([^\r]*)", re.IGNORECASE)
_HEADERS = re.compile(
    rb"\r\n(content-length|cloakroom-request-id|cloakroom-withheld|transfer-encoding|connection|retry-after): *([^\r]*)"
)


def is_traced() -> bool:
    """Report whether a library such as Sentry's has wrapped http.client. It would not see an exchange."""
    for name in _TRACED_METHODS:
        method = getattr(HTTPConnection, name)
        if type(method) is not FunctionType or method.__globals__ is not http.client.__dict__:
            return True
    return False


def _is_from_signal_handler(error: OSError) -> bool:
    handlers = {getattr(signal.getsignal(number), "__code__", None) for number in signal.valid_signals()}
    return any(frame.f_code in handlers for frame, _ in traceback.walk_tb(error.__traceback__))


class Exchange:
    def __init__(self, connection: HTTPConnection, token: str) -> None:
        self.connection = connection
        self.token = token
        self.request_id = os.urandom(16).hex()  # `random` may repeat itself after a fork
        self._unsent = self._received = b""
        self._error: OSError | None = None

    def run(self, call: Call, start: str, headers: Mapping[str, str], seconds: float) -> Answer | None:
        """Send the request, and return its answer. Return None if `response` must continue."""
        lines = "".join([f"{name}: {value}\r\n" for name, value in headers.items()])
        body = call.body or b""
        length = "" if call.method in ("GET", "DELETE") and not body else f"Content-Length: {len(body)}\r\n"
        head = f"{start}{lines}Accept-Encoding: identity\r\n{length}\r\n"
        self._unsent = head.encode("latin-1") + body
        if len(self._unsent) > _MAX_REQUEST_BYTES:
            return None
        sock, pid, deadline = self.connection.sock, os.getpid(), time.monotonic() + seconds
        waiting = False
        try:
            sock.settimeout(seconds)
            sock.sendall(self._unsent)
            self._unsent = b""
            while (left := deadline - time.monotonic()) > 0:
                waiting = True
                if not wait_for_data(sock, left, pid):
                    break
                waiting = False
                sock.settimeout(left)  # TLS may wait for the rest of a record
                if not (chunk := sock.recv(64 << 10)):
                    break
                self._received += chunk
                if (answer := self._parse(call)) is not _MORE:
                    return answer
        except OSError as error:
            timed_out = isinstance(error, TimeoutError) and time.monotonic() >= deadline - _TIMER_ERROR
            looks_like_socket_error = timed_out or error.errno is not None
            from_caller = waiting or not looks_like_socket_error or _is_from_signal_handler(error)
            if from_caller and os.getpid() == pid:
                raise  # the caller's own exception, from an alarm or a timeout of gevent
            if self._unsent or not timed_out:
                self._error = error
        return None

    def response(self, call: Call) -> HTTPResponse:
        if self._error:
            raise self._error
        if self._unsent:
            self.connection.sock.sendall(self._unsent)
        response = OwnResponse(self.connection.sock, method=call.method, received=self._received)
        try:
            response.begin()
        except BaseException:
            response.close()
            raise
        return response

    def _parse(self, call: Call) -> Answer | None:
        """Return the answer if it is whole and usual, `_MORE` if it may become that, and otherwise None."""
        head, end, body = self._received.partition(_HEAD_END)
        if not end:
            return _MORE if len(head) < _MAX_REQUEST_BYTES else None
        headers = sorted(_HEADERS.findall(head.lower()))
        indexes: list[bytes] = [] if call.reads else _INDEX.findall(head)
        if not (plain := _PLAIN_HEAD.fullmatch(head)) or len(headers) != 2 or len(indexes) > 1:
            return None
        name, length = headers[1]
        usual = headers[0] == (b"cloakroom-request-id", self.request_id.encode()) and name == b"content-length"
        if not usual or not length.isdigit() or len(length) > 9 or not len(body) <= int(length) <= _MAX_ANSWER_BYTES:
            return None
        if len(body) < int(length):
            return _MORE
        status, index = int(plain[1]), indexes[0].decode() if indexes else None
        if call.field and (names := plain_names(body, call.field, call.reads)):
            return Answer(status, index, {}, 0, names)
        members = decode(body)
        if members.get(call.expect) is None:
            return None
        renew = _RENEW.search(head) if call.method == "GET" else None
        return Answer(status, index, members, 0, renew=renew[1].decode() if renew else None)


_MORE = Answer(0, None, {}, 0)
