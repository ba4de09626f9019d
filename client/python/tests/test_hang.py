"""Nodes that accept requests and never answer."""

import asyncio
import time

from fakes import ID, answer, everyone_is_ada, silent, stored, until
from test_forks import MAKE, Program

from cloakroom import AsyncCloakroom, label


class Hang(Program):
    def impatient(self, *nodes, read_timeout=0.2):
        self.errors = []
        return self.connect(*nodes, read_timeout=read_timeout, attempt_timeout=0.001, on_error=self.errors.append)

    def gives_up(self, client):
        return client.name(ID) == label(ID) and "since a read timed out" in self.errors[-1].message

    def test_one_page_is_slow_and_only_calls_with_labels_give_up_until_a_node_answers(self):
        answers = [silent]
        nodes = self.fake(silent), self.fake(lambda handler: answers[0](handler))
        client = self.impatient(*nodes, read_timeout=2.6)
        self.assertEqual([self.gives_up(client), self.gives_up(client)], [False, True])
        self.assertEqual(asyncio.run(AsyncCloakroom(client).name(ID)), label(ID))
        self.assertFalse(client.mint_read([ID], origin="https://shop.example").grant)
        for node in nodes:
            self.assertEqual([one.method for one in node.requests].count("POST"), 1)
            self.assertIsNone(node.requests[-1].headers["Authorization"])
        answers[0] = lambda handler: (answer(200, {}) if handler.command == "GET" else everyone_is_ada)(handler)
        until(lambda: client.name(ID) == "Ada")

    def test_other_calls_are_sent_and_their_answer_ends_it(self):
        client = self.impatient(self.fake(lambda handler: handler.path == "/v1/subjects" and stored(handler)))
        until(lambda: self.gives_up(client))
        self.assertRegex(self.failure(client.resolve, [ID], ["display_name"]).message, "^no answer ")
        client.deposit({})
        self.assertFalse(self.gives_up(client))

    def test_a_slow_node_that_answers_its_probes_is_always_asked(self):
        slow = self.fake(lambda handler: handler.command == "GET" and answer(200, {})(handler))
        client, end = self.impatient(self.fake(silent), slow), time.monotonic() + 1.4
        while time.monotonic() < end:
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
