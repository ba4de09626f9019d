"""Scripted servers, for the answers that real nodes do not give on demand."""

import json
import os
import subprocess
import threading
import time
import unittest
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace

from cloakroom import Cloakroom, CloakroomError

ID = "63b6f1c2-8a4d-4e6f-9b2a-7c8d9e0f1a2b"
PATIENT = {"read_timeout": 60, "write_timeout": 60, "attempt_timeout": 60}
DEBIAN_PYTHON = "/usr/bin/python3"  # the first python3 on PATH may not see Debian's packages


def debian_has(module):
    command = [DEBIAN_PYTHON, "-c", f"import {module}"]
    return os.path.exists(DEBIAN_PYTHON) and subprocess.run(command, capture_output=True).returncode == 0


def answer(status, body, headers=""):
    text = body if isinstance(body, str) else json.dumps(body)
    whole = f"HTTP/1.1 {status} -\r\nContent-Length: {len(text)}\r\n{headers}\r\n{text}"
    return lambda handler: handler.wfile.write(whole.encode())


def problem(status, code, headers=""):
    return answer(status, {"type": f"/problems/{code}", "title": code}, headers)


stored = answer(201, {"id": ID, "version": "01"})


def everyone_is_ada(handler):
    answer(200, {"subjects": {id: {"display_name": "Ada"} for id in handler.body["ids"]}, "missing": []})(handler)


def silent(_):
    pass


def hang_up(handler):
    handler.close_connection = True


def open_breaker(client):
    """Make the next page the first trial in a hang."""
    client._session._cluster.breaker.failed(time.monotonic() - 3, hang=True, slow_wait=0)


def until(condition):
    deadline = time.monotonic() + 60
    while not (result := condition()):
        assert time.monotonic() < deadline, "the condition never held"
        time.sleep(0.02)
    return result


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True  # an event must not arrive after a later answer

    def do_GET(self):
        requests, answers = self.server.requests, self.server.answers
        self.body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        port = self.client_address[1]
        requests.append(
            SimpleNamespace(method=self.command, path=self.path, headers=self.headers, body=self.body, port=port)
        )
        answers[min(len(requests), len(answers)) - 1](self)

    do_POST = do_PUT = do_PATCH = do_DELETE = do_GET  # noqa: N815


class Case(unittest.TestCase):
    def fake(self, *answers, tls=None):
        """Start a server that gives the answers in order, and repeats the last."""
        server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        server.url = f"{'https' if tls else 'http'}://127.0.0.1:{server.server_port}"
        server.requests, server.answers = [], answers
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return server

    def connect(self, *nodes, **options):
        client = Cloakroom(**{"addresses": [node.url for node in nodes], "token": "secret", **PATIENT, **options})
        self.addCleanup(client.close)
        return client

    def failure(self, call, *args, **options):
        with self.assertRaises(CloakroomError) as caught:
            call(*args, **options)
        return caught.exception
