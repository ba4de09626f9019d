"""A name with an address for each node."""

import os
import socket
import ssl
import subprocess
import tempfile
import threading
from http.server import ThreadingHTTPServer
from unittest.mock import patch

from fakes import ID, Case, Handler, answer, open_breaker, problem, stored, until

NAME = "cloakroom.test"
A, B, SEALED, HANGS, REFUSES = (f"127.0.0.{n}" for n in range(2, 7))


def where(client):
    """A good server answers with its address as the version."""
    return client.update(ID, {}).version


def skip(seconds, *clients):
    for client in clients:
        client._session._cluster._addresses._refreshed -= seconds


class Names(Case):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.ca, key = f"{folder.name}/cert.pem", f"{folder.name}/key.pem"
        command = f"openssl req -x509 -newkey ed25519 -nodes -subj /CN=test -addext subjectAltName=DNS:{NAME}"
        subprocess.run([*command.split(), "-out", self.ca, "-keyout", key], check=True, capture_output=True)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.ca, key)
        hangs = socket.create_server((HANGS, 0))
        self.addCleanup(hangs.close)
        self.port, self.requests, self.ips = hangs.getsockname()[1], [], []
        for ip in (A, B, SEALED):
            with patch("socket.getfqdn"):
                server = ThreadingHTTPServer((ip, self.port), Handler)
            server.socket, server.requests = tls.wrap_socket(server.socket, server_side=True), self.requests
            server.answers = [problem(503, "sealed") if ip == SEALED else answer(200, {"id": ID, "version": ip})]
            threading.Thread(target=server.serve_forever, args=(0.01,)).start()
            self.addCleanup(server.server_close)
            self.addCleanup(server.shutdown)
        self.ended = threading.Event()
        self.addCleanup(self.ended.set)
        patch("socket.getaddrinfo", self.look_up).start()
        self.addCleanup(patch.stopall)

    def look_up(self, host, port, *_):
        ips = self.ips if host in (NAME, f"{NAME}.") else [host]
        if ips is None:
            self.ended.wait()
        if not ips:
            raise socket.gaierror("no answer")
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (ip, port)) for ip in ips]

    def named(self, **options):
        return self.connect(addresses=f"https://{NAME}:{self.port}", ca_file=self.ca, **options)

    def test_a_trial_checks_the_certificate_and_reaches_a_node_beside_one_that_hangs(self):
        self.ips, errors = [SEALED], []
        stranger = self.connect(addresses=f"https://{NAME}:{self.port}", on_error=errors.append)
        open_breaker(stranger)
        until(lambda: stranger.name(ID) and "CERTIFICATE_VERIFY_FAILED" in errors[-1].message)
        self.assertEqual(self.requests, [])
        self.ips = [HANGS, SEALED]
        client = self.named(on_error=errors.append)
        open_breaker(client)
        until(lambda: client.name(ID) and errors[-1].code == "sealed")

    def test_a_call_passes_over_the_bad_addresses_of_a_name(self):
        self.ips = [HANGS, REFUSES, SEALED, A]
        self.assertEqual(where(self.named(keep_order=True)), A)
        self.assertEqual([request.headers["Host"] for request in self.requests], [f"{NAME}:{self.port}"] * 2)

    def test_a_name_may_end_with_a_dot(self):
        self.ips = [A]
        self.assertEqual(where(self.connect(addresses=f"https://{NAME}.:{self.port}", ca_file=self.ca)), A)

    def test_a_call_looks_the_name_up_when_all_addresses_fail_and_keeps_the_last_answer(self):
        client = self.named(attempt_timeout=1)
        for ips in ([], [REFUSES, SEALED], [HANGS]):
            self.ips = ips
            self.assertFalse(self.failure(where, client).outcome_unknown)
        for ips in ([A], [], None):
            self.ips = ips
            self.assertEqual(client.deposit({}).version, A)
            skip(60, client)

    def test_some_running_clients_move_to_a_new_node(self):
        clients = [self.named() for _ in range(24)]
        self.ips = [A]
        self.assertEqual(set(map(where, clients)), {A})
        self.ips = [A, B, SEALED]
        skip(10, *clients)
        until(lambda: set(map(where, clients)) == {A, B})

    def test_forked_workers_spread(self):
        self.ips, client, codes = [A, B], self.named(), set()

        def fork():
            if not (pid := os.fork()):
                try:
                    # It makes no call, because a server's thread may have held a lock of OpenSSL during the fork.
                    addresses = client._session._cluster._addresses
                    addresses.look_up(60)
                    os._exit(self.ips.index(addresses.in_order()[0].ip))
                finally:
                    os._exit(2)
            codes.add(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
            return len(codes) > 1

        where(client)
        until(fork)
        self.assertEqual(codes, {0, 1})

    def test_clients_with_a_list_begin_at_its_first_address_and_then_spread(self):
        nodes = self.fake(stored), self.fake(answer(200, {"id": ID, "version": "02"}))
        clients = [self.connect(*nodes) for _ in range(24)]
        self.assertEqual(set(map(where, clients)), {"01"})
        skip(10, *clients)
        until(lambda: "02" in map(where, clients))
