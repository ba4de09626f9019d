"""Nodes that are all slow, or that all refuse."""

import asyncio
import time
from concurrent.futures import ThreadPoolExecutor

from fakes import ID, Case, answer, everyone_is_ada, problem, until

from cloakroom import AsyncCloakroom

refuse = problem(503, "budget-unavailable", "Retry-After: 1\r\n")


def late(seconds, respond):
    def slow_node(handler):
        time.sleep(seconds)
        respond(handler)

    return slow_node


def with_probes(status, respond):
    return lambda handler: (answer(status, {}) if handler.path == "/readyz" else respond)(handler)


def reads(*nodes):
    """Return the number of reads since the last call."""
    count = sum(request.method == "POST" for node in nodes for request in node.requests)
    for node in nodes:
        node.requests.clear()
    return count


class History(Case):
    def test_slow_nodes_get_few_second_attempts_and_one_that_has_recovered_is_found(self):
        nodes = [self.fake(late(1, everyone_is_ada)) for _ in range(2)]
        for node in nodes:
            node.socket.listen(64)
        client = self.connect(*nodes, attempt_timeout=None, keep_order=True)
        with ThreadPoolExecutor(20) as pool:
            list(pool.map(client.name, [ID] * 20))
            reads(*nodes)
            self.assertEqual(list(pool.map(client.name, [ID] * 19)), ["Ada"] * 19)
        self.assertEqual(reads(*nodes), 19)
        nodes[1].answers = [everyone_is_ada]
        client.name(ID)
        self.assertEqual(reads(nodes[1]), 1)

    def test_only_pages_stop_retrying_in_an_outage_until_a_read_succeeds(self):
        node = self.fake(refuse)
        client = self.connect(node, on_error=lambda _: None)
        client.name(ID)
        self.assertEqual(reads(node), 5)
        client.name(ID)
        asyncio.run(AsyncCloakroom(client).name(ID))
        client.mint_read([ID], origin="https://shop.example")
        self.assertEqual(reads(node), 3)
        node.answers = [refuse, everyone_is_ada] * 2
        self.assertIn(ID, client.resolve([ID], ["display_name"]).subjects)
        self.assertEqual(client.name(ID), "Ada")

    def code_after_a_slow_refusal(self, probe_status):
        errors = []
        node = self.fake(with_probes(probe_status, late(5, refuse)))
        client = self.connect(node, read_timeout=6, retries=0, on_error=errors.append)
        client.name(ID)
        node.answers = [with_probes(probe_status, refuse)]
        client.name(ID)
        node.answers = [with_probes(200, everyone_is_ada)]
        until(lambda: client.name(ID) == "Ada")
        return errors[1].code

    def test_slow_refusals_stop_pages_only_if_no_node_is_ready(self):
        with ThreadPoolExecutor(2) as pool:
            codes = list(pool.map(self.code_after_a_slow_refusal, [200, 503]))
        self.assertEqual(codes, ["budget-unavailable", "unreachable"])
