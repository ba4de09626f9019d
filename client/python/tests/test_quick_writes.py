"""A write on an open connection begins in the caller's thread. Nodes and caller must not notice that."""

import asyncio
import errno
import functools
import itertools
import json
import math
import os
import select
import signal
import socket
import ssl
import struct
import subprocess
import tempfile
import threading
from contextlib import nullcontext
from dataclasses import replace
from http.client import HTTPConnection
from unittest.mock import patch

from fakes import ID, Case, hang_up, problem, silent

from cloakroom import AsyncCloakroom, CloakroomError, Source, _cluster, _exchange
from cloakroom._node import Node

LISTS = {"claimed": [ID], "value_taken": [], "missing": []}
BODY = json.dumps({"id": ID, "version": "01", "receipt": {}, "state": "scheduled", **LISTS})
INDEX = "Cloakroom-Index: aBc\r\n"
WRITES = {
    "deposit": lambda client: client.deposit({"display_name": "Zoë"}),
    "update": lambda client: client.update(ID, {"display_name": "Bo"}, version="01"),
    "claim": lambda client: client.claim_all([ID]),
    "erase": lambda client: client.erase(ID),
    "schedule_erasure": lambda client: client.schedule_erasure(ID),
    "erasure_status": lambda client: client.erasure_status(ID),
    "find_or_create": lambda client: client.find_or_create(Source("issuer", "subject"), {}),
    "tie_source": lambda client: client.tie_source(ID, Source("issuer", "subject")),
}
deposit = WRITES["deposit"]


def says(status=201, headers=INDEX, body=BODY, end=None, request_id=None):
    def respond(handler):
        echo = f"Cloakroom-Request-Id: {request_id or handler.headers['Cloakroom-Request-Id']}\r\n"
        whole = f"HTTP/1.1 {status} -\r\n{echo}{headers}Content-Length: {len(body)}\r\n\r\n{body}"
        handler.wfile.write(whole.encode()[:end])
        handler.close_connection = end is not None

    return respond


def reset(handler):
    handler.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    os.close(handler.connection.detach())
    hang_up(handler)


ANSWERS = {
    "created": says(),
    "no index": says(200, ""),
    "two indexes": says(headers=INDEX * 2),
    "folded index": says(headers=f"{INDEX} d\r\n"),
    "index after a tab": says(headers="Cloakroom-Index:\taBc \r\n"),
    "last on its connection": says(headers=f"{INDEX}Connection: close\r\n"),
    "closed": hang_up,
    "reset": reset,
    "half a head": says(end=30),
    "half a body": says(end=-3),
    "another request's": says(request_id="other"),
    "not JSON": says(body="<html>"),
    "redirect": says(307),
    "proxy": says(502, body="<html>"),
    "400": problem(400, "invalid"),
    "401": problem(401, "unauthenticated"),
    "404": problem(404, "no-route"),
    "409": problem(409, "value-taken"),
    "429": problem(429, "budget", "Retry-After: 7\r\n"),
    "500": problem(500, "internal"),
    "503": problem(503, "sealed"),
    "503 for now": problem(503, "unavailable", "Retry-After: 2\r\n"),
    "504": problem(504, "outcome-unknown"),
}


class QuickWrites(Case):
    ca_file = None

    def setUp(self):
        self.nodes = [self.start_node(), self.start_node()]

    def start_node(self):
        return self.fake()

    def with_connection(self, *answers, others=(), first=None):
        """Return a client that has a connection to the first node. There is a second node if `others` has answers."""
        self.nodes[0].requests, self.nodes[0].answers = [], [first or says(), *answers]
        self.nodes[1].requests, self.nodes[1].answers = [], others
        client = self.connect(*self.nodes[: 2 if others else 1], ca_file=self.ca_file, actor="zoë", retries=1)
        with patch.object(client._session.writes, "add"):
            deposit(client)
        return client

    def outcome(self, write, client):
        """Return what the caller got, the client's pauses, and what it remembers."""
        pauses, real_pause = [], _cluster._pause

        def pause(error, retries):
            pauses.append((error.code, error.retry_after, error.outcome_unknown, retries))
            return math.inf if real_pause(error, retries) == math.inf else 0

        try:
            with patch.object(_cluster, "_pause", pause):
                result = write(client)
        except CloakroomError as error:
            result = error.code, error.status, error.outcome_unknown, error.retry_after
        indexes = {id: written.index for id, written in client._session.writes._by_id.items()}
        return result, pauses, indexes, client._session._cluster._nodes[0].address

    def received(self):
        """Return each node's requests. A random value or a port is replaced by the order of its first use."""
        numbers, seen = {}, []
        for number, node in enumerate(self.nodes):
            for request in node.requests:
                headers = dict(request.headers, port=(number, request.port))
                for name in "port", "Idempotency-Key", "Cloakroom-Request-Id":
                    headers[name] = numbers.setdefault(headers.get(name), len(numbers))
                headers["Cloakroom-Drawn"] = "Cloakroom-Drawn" in headers
                seen.append((number, request.method, request.path, headers, request.body))
        return seen

    def same_on_both_paths(self, run):
        with patch.object(Node, "begin", return_value=None):
            usual = run()
        with patch.object(_exchange.Exchange, "run", autospec=True, side_effect=_exchange.Exchange.run) as quick:
            self.assertEqual(run(), usual)
        quick.assert_called_once()
        return usual

    def compare(self, write, *answers, **options):
        def run():
            return self.outcome(write, self.with_connection(*answers, **options)), self.received()

        return self.same_on_both_paths(run)[0][0]

    def test_the_usual_answer_needs_no_thread(self):
        client = self.with_connection(says(), says(200), says(202))
        with patch("cloakroom._attempts.start_thread", side_effect=AssertionError):
            self.assertEqual((deposit(client).created, deposit(client).created), (True, False))
            self.assertEqual(asyncio.run(AsyncCloakroom(client).deposit({})).index, "aBc")
            for write in WRITES.values():
                write(client)

    def test_each_write(self):
        for (name, write), fault in itertools.product(WRITES.items(), ("created", "closed")):
            with self.subTest(write=name, fault=fault):
                self.compare(write, ANSWERS[fault])

    def test_each_answer(self):
        for name, answer in ANSWERS.items():
            with self.subTest(name):
                self.compare(WRITES["update"], answer)
                self.compare(deposit, answer, others=[says()])

    def test_a_write_too_large_for_the_callers_thread(self):
        self.assertTrue(self.compare(lambda client: client.deposit({"note": "x" * 100_000}), hang_up, says()).created)

    def test_a_refusal_does_not_hide_a_lost_answer(self):
        self.assertEqual(self.compare(deposit, hang_up, ANSWERS["409"]), ("value-taken", 409, True, 0))

    def test_a_connection_that_the_node_has_closed(self):
        def outcome(answer):
            client = self.with_connection(answer, first=says(end=10_000))
            idle = client._session._cluster._nodes[0]._idle[0][0].sock
            self.assertTrue(select.select([idle], [], [], 60)[0])
            return self.outcome(deposit, client)[0]

        self.assertTrue(outcome(says()).created)
        self.assertEqual(outcome(ANSWERS["503"]), ("sealed", 503, False, 0))  # nothing was sent on the closed one

    def test_a_write_that_is_unsafe_to_repeat_gets_a_new_connection(self):
        client = self.with_connection(hang_up, others=[says()])
        self.assertTrue(self.failure(client.update, ID, {}).outcome_unknown)
        self.assertEqual([len({request.port for request in node.requests}) for node in self.nodes], [2, 0])

    def test_a_slow_answer_counts_after_the_next_node_was_asked(self):
        def run():
            both_asked = threading.Barrier(2, timeout=60)
            client = self.with_connection(
                lambda handler: (both_asked.wait(), says()(handler)), others=[lambda _: both_asked.wait()]
            )
            with patch.object(client._session._cluster, "_patience", return_value=0.01):
                return self.outcome(deposit, client), self.received()

        self.same_on_both_paths(run)

    def test_no_answer_in_time(self):
        def run():
            client = self.with_connection(silent)
            cluster = client._session._cluster
            cluster._limits = replace(cluster._limits, write_timeout=0.05)
            result, _, indexes, _ = self.outcome(WRITES["update"], client)
            return result, indexes

        self.assertEqual(self.same_on_both_paths(run), (("unreachable", 0, True, 0), {ID: None}))

    def test_a_client_that_is_closed_meanwhile(self):
        def refused(name):
            client = self.with_connection(lambda handler: (client.close(), ANSWERS[name](handler)), others=[says()])
            return self.outcome(deposit, client)[0], len(self.nodes[1].requests)

        self.assertEqual(refused("409"), (("value-taken", 409, False, 0), 0))
        self.assertEqual(refused("504"), (("closed", 0, True, 0), 0))

    def test_the_exception_of_a_signal_handler_reaches_the_caller(self):
        self.addCleanup(signal.signal, signal.SIGUSR1, signal.getsignal(signal.SIGUSR1))
        errors = KeyboardInterrupt(), TimeoutError(), OSError(), TimeoutError(errno.ETIMEDOUT, "alarm")
        for error, is_quick in itertools.product(errors, (False, True)):
            raised = threading.Event()

            def on_signal(*_, error=error, raised=raised):
                if not raised.is_set():
                    raised.set()
                    raise error

            def interrupt(_, raised=raised):
                for _ in range(1000):  # Python misses a signal that comes just before it begins to wait
                    signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
                    if raised.wait(0.05):
                        break

            signal.signal(signal.SIGUSR1, on_signal)
            client = self.with_connection(interrupt, says())
            with nullcontext() if is_quick else patch.object(Node, "begin", return_value=None):
                self.assertRaises(type(error), deposit, client)
            deposit(client)
            first, interrupted, later = (request.port for request in self.nodes[0].requests)
            self.assertEqual((interrupted == first, later == first), (True, False))

    def test_an_alarm_while_sending_reaches_the_caller(self):
        def on_signal(*_):
            raise TimeoutError(errno.ETIMEDOUT, "alarm")

        def sendall(sock, data):
            if sock is idle:
                signal.raise_signal(signal.SIGUSR1)
            return real_sendall(sock, data)

        self.addCleanup(signal.signal, signal.SIGUSR1, signal.signal(signal.SIGUSR1, on_signal))
        client = self.with_connection(says())
        idle = client._session._cluster._nodes[0]._idle[0][0].sock
        real_sendall = type(idle).sendall
        with patch.object(type(idle), "sendall", sendall):
            self.assertRaisesRegex(TimeoutError, "alarm", deposit, client)

    def test_an_alarm_at_the_end_of_the_wait_reaches_the_caller(self):
        def wait_until_the_alarm(*args):
            wait_for_data(*args)
            raise TimeoutError("alarm")

        client, wait_for_data = self.with_connection(silent, says()), _exchange.wait_for_data
        cluster = client._session._cluster
        cluster._limits = replace(cluster._limits, write_timeout=0.05)
        with patch.object(_exchange, "wait_for_data", wait_until_the_alarm):
            self.assertRaisesRegex(TimeoutError, "alarm", deposit, client)

    def test_a_slow_answer_counts_although_the_client_was_closed(self):
        def close_while_waiting(*args):
            client.close()
            return wait_for_data(*args)

        def answer_when_waited_for(*args):
            waiting.set()
            return next_outcome(*args)

        waiting, wait_for_data, next_outcome = threading.Event(), _exchange.wait_for_data, _cluster.Attempts.next
        client = self.with_connection(lambda handler: (waiting.wait(60), says()(handler)))
        self.addCleanup(waiting.set)
        with (
            patch.object(client._session._cluster, "_patience", return_value=0.01),
            patch.object(_exchange, "wait_for_data", close_while_waiting),
            patch.object(_cluster.Attempts, "next", answer_when_waited_for),
        ):
            self.assertTrue(deposit(client).created)

    def test_a_tracer_of_http_client_sees_each_write(self):
        putrequest = HTTPConnection.putrequest

        @functools.wraps(putrequest)
        def traced(connection, *args, **kwargs):
            putrequest(connection, *args, **kwargs)
            connection.putheader("Traceparent", "traced")

        client = self.with_connection(says())
        with patch.object(HTTPConnection, "putrequest", traced):
            deposit(client)
        self.assertEqual(self.nodes[0].requests[-1].headers.get("Traceparent"), "traced")

    def test_a_child_does_not_take_a_sent_write_for_unsent(self):
        def fork(*_):
            getpid.return_value += 1
            raise ConnectionAbortedError("the process has forked")

        client, pid = self.with_connection(silent), os.getpid()
        with patch("os.getpid", return_value=pid) as getpid, patch.object(_exchange, "wait_for_data", fork):
            self.assertEqual(self.outcome(deposit, client)[0], ("unreachable", 0, True, 0))


class QuickWritesWithTLS(QuickWrites):
    @classmethod
    def setUpClass(cls):
        folder = tempfile.TemporaryDirectory()
        cls.addClassCleanup(folder.cleanup)
        cls.ca_file, key = f"{folder.name}/cert.pem", f"{folder.name}/key.pem"
        command = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=test -addext subjectAltName=IP:127.0.0.1"
        subprocess.run([*command.split(), "-out", cls.ca_file, "-keyout", key], check=True, capture_output=True)
        cls.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        cls.tls.load_cert_chain(cls.ca_file, key)

    def start_node(self):
        return self.fake(tls=self.tls)
