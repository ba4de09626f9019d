"""Nodes that accept requests and never answer."""

import asyncio
import signal
import socket
import subprocess
import sys
import textwrap
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

from fakes import ID, everyone_is_ada, open_breaker, problem, silent, stored, until
from test_forks import MAKE, Program

from cloakroom import AsyncCloakroom, label

TRIAL = """
    import time
    client = Cloakroom(sys.argv[1], "secret", read_timeout=TIMEOUT, on_error=lambda e: print(e.code, flush=True))
    breaker = client._session._cluster.breaker
    breaker.failed(time.monotonic() - 3, hang=True, slow_wait=0)
    client.name(ID)
"""


class Hang(Program):
    def impatient(self, *nodes, read_timeout=0.2):
        self.errors = []
        return self.connect(*nodes, read_timeout=read_timeout, attempt_timeout=0.001, on_error=self.errors.append)

    def gives_up(self, client):
        return client.name(ID) == label(ID) and "since a read timed out" in self.errors[-1].message

    def test_only_calls_with_labels_give_up_and_a_page_finds_the_node_that_is_back(self):
        nodes = self.fake(silent), self.fake(silent)
        client = self.impatient(*nodes)
        self.assertFalse(self.gives_up(client))
        until(lambda: self.gives_up(client))
        self.assertEqual(asyncio.run(AsyncCloakroom(client).name(ID)), label(ID))
        self.assertFalse(client.mint_read([ID], origin="https://shop.example").grant)
        for error in self.errors[-2:]:
            self.assertIn("since a read timed out", error.message)
        nodes[1].answers = [everyone_is_ada]
        until(lambda: asyncio.run(AsyncCloakroom(client).name(ID)) == "Ada")
        self.assertEqual({request.path for node in nodes for request in node.requests}, {"/v1/resolve"})

    def test_only_one_of_many_threads_makes_the_trial(self):
        client = self.impatient(self.fake(silent), read_timeout=3.1)
        client.name(ID)
        with ThreadPoolExecutor(20) as pool:
            list(pool.map(client.name, [ID] * 20))
        self.assertEqual(sum("since a read timed out" in error.message for error in self.errors), 19)

    def test_other_calls_are_sent_and_their_answer_ends_it(self):
        client = self.impatient(self.fake(lambda handler: handler.path == "/v1/subjects" and stored(handler)))
        until(lambda: self.gives_up(client))
        self.assertRegex(self.failure(client.resolve, [ID], ["display_name"]).message, "^no answer ")
        client.deposit({})
        self.assertFalse(self.gives_up(client))

    def test_a_child_finds_out_for_itself_and_both_exit(self):
        program = """
            errors = [""]
            client = Cloakroom(sys.argv[1], "secret", read_timeout=0.1, on_error=lambda e: errors.append(e.message))
            while "since" not in errors[-1]:
                client.name(ID)
            if child := os.fork():
                os.waitpid(child, 0)
            client.name(ID)
            print(errors[-1], flush=True)
        """
        child, parent = self.run_program([self.fake(silent)], MAKE, program)
        self.assertRegex(child, "^no answer (within 0.1 s|from .*: timed out)$")
        self.assertEqual(parent, "no node has answered since a read timed out")


class Trials(Program):
    def test_a_trial_delays_neither_a_fork_nor_the_exit(self):
        mute = socket.create_server(("127.0.0.1", 0))
        full = socket.create_server(("127.0.0.1", 0), backlog=0)
        for one in mute, full, socket.create_connection(full.getsockname()):
            self.addCleanup(one.close)
        program = """
            from cloakroom._process import _fork_locks
            while any(one.lock.locked() for one in list(_fork_locks.values())):
                time.sleep(0.01)
            os.wait() if os.fork() else sys.exit()
        """
        for start, server in ("http://localhost", mute), ("https://127.0.0.1", mute), ("http://127.0.0.1", full):
            node = SimpleNamespace(url=f"{start}:{server.getsockname()[1]}")
            self.assertEqual(self.run_program([node], MAKE, "TIMEOUT = 600", TRIAL, program), ["unreachable"])

    def test_close_ends_a_trial_whose_page_has_left(self):
        dropped = threading.Event()
        node = self.fake(lambda handler: handler.rfile.read() or dropped.set())
        client = self.connect(node, read_timeout=600, attempt_timeout=0.001, on_error=id)
        open_breaker(client)
        self.assertEqual(asyncio.run(AsyncCloakroom(client).name(ID)), label(ID))
        until(lambda: node.requests)
        client.close()
        until(dropped.is_set)

    def test_a_trial_that_ends_gives_up_its_connection_and_its_handshake(self):
        mute = socket.create_server(("127.0.0.1", 0))
        full = socket.create_server(("127.0.0.1", 0), backlog=0)
        for one in mute, full, socket.create_connection(full.getsockname()):
            self.addCleanup(one.close)
        others = set(threading.enumerate())

        def requests():
            return [one for one in set(threading.enumerate()) - others if one.name == "cloakroom-request"]

        for server in mute, full:
            node = SimpleNamespace(url=f"https://127.0.0.1:{server.getsockname()[1]}")
            client = self.connect(node, read_timeout=600, on_error=id)
            open_breaker(client)
            self.assertEqual(client.name(ID), label(ID))
            until(requests)
            client.close()
            until(lambda: not requests())

    def test_an_answer_counts_in_a_process_that_was_frozen_beyond_the_time_of_the_trial(self):
        frozen = threading.Event()
        node = self.fake(lambda handler: frozen.wait(60) and everyone_is_ada(handler))
        program = """
            while breaker.is_open():
                time.sleep(0.01)
        """
        code = "\n".join(map(textwrap.dedent, (MAKE, "TIMEOUT = 3", TRIAL, program)))
        with subprocess.Popen([sys.executable, "-c", code, node.url], stdout=subprocess.PIPE) as child:
            try:
                child.stdout.readline()
                until(lambda: node.requests)
                child.send_signal(signal.SIGSTOP)
                frozen.set()
                time.sleep(3)  # the freeze itself
                child.send_signal(signal.SIGCONT)
                self.assertEqual(child.wait(30), 0)
            finally:
                child.kill()

    def test_the_page_of_a_trial_reports_the_refusal_so_far(self):
        errors = []
        nodes = self.fake(silent), self.fake(problem(503, "sealed"))
        client = self.connect(*nodes, read_timeout=600, on_error=errors.append)
        open_breaker(client)
        until(lambda: client.name(ID) and errors[-1].code == "sealed")
        self.assertFalse(errors[-1].outcome_unknown)
