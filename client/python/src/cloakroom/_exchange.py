"""Makes a request on an open connection, in the caller's thread.

A thread takes longer than the usual request. So the caller itself sends a call, and takes the answer if
it is the usual one and comes soon. In every other case, a thread continues with the bytes so far.
"""

import http.client
import os
import signal
import time
import traceback
from collections.abc import Mapping
from http.client import HTTPConnection
from types import FunctionType

from ._call import Answer, Call, read_answer
from ._errors import CloakroomError
from ._parse import UnusualError, parse
from ._response import OwnResponse, Response, wait_for_data

REQUEST_ID = "Cloakroom-Request-Id"

_MAX_REQUEST_BYTES = 8 << 10  # fits the socket's buffer, so sending does not wait
_MAX_ANSWER_BYTES = 256 << 10
_TIMER_ERROR = 0.01  # the timers of gevent and eventlet may end a little early
_TRACED_METHODS = "request", "putrequest", "endheaders", "send", "getresponse"
_HEAD_END = b"\r\n\r\n"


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
                if (answer := self._take_answer(call)) is not _MORE:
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

    def response(self, call: Call) -> Response:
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

    def _take_answer(self, call: Call) -> Answer | None:
        """Return the answer if it is whole and usual, `_MORE` if it may become that, and otherwise None."""
        if _HEAD_END not in self._received:
            return _MORE if len(self._received) < _MAX_REQUEST_BYTES else None
        try:
            response = parse(self._received)
            if response is None:
                return _MORE if len(self._received) < _MAX_ANSWER_BYTES else None
            if response.status >= 300 or response.header(REQUEST_ID) != self.request_id:
                return None
            return read_answer(response, call, "")
        except (UnusualError, CloakroomError):
            return None


_MORE = Answer(0, None, {}, 0)
