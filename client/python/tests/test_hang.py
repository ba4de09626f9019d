"""Nodes that accept requests and never answer."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

from fakes import ID, everyone_is_ada, silent, stored, until
from test_forks import MAKE, Program

from cloakroom import AsyncCloakroom, label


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
