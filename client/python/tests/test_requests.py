import asyncio
import pickle
import traceback
from datetime import datetime
from decimal import Decimal
from unittest.mock import patch
from uuid import UUID, uuid4

from fakes import ID, Case, answer, everyone_is_ada, hang_up, problem, silent, stored, until

from cloakroom import AsyncCloakroom, CacheOptions, CloakroomError, Person, Resolved, Source, label
from cloakroom._stream import Moment


def shown(error):
    return repr(error) + "".join(traceback.format_exception(error))


class Reads(Case):
    def test_a_label_shows_four_digits_of_a_uuid_and_nothing_of_other_text(self):
        self.assertEqual(label(ID.upper()), "Customer 63b6")
        self.assertEqual(label(UUID(ID), "Guest"), "Guest 63b6")
        for id in None, 4711, "", "abed@example.org":
            self.assertEqual(label(id), "Customer")

    def test_the_calls_of_one_tick_share_a_request_even_if_one_is_cancelled(self):
        node = self.fake(everyone_is_ada)

        async def page():
            async with AsyncCloakroom(self.connect(node)) as client:
                calls = [asyncio.create_task(client.name(id)) for id in (ID, ID.upper(), uuid4(), None)]
                asyncio.get_running_loop().call_soon(calls[0].cancel)
                return await asyncio.gather(*calls[1:], client.name(ID, form="masked"))

        self.assertEqual(asyncio.run(page()), ["Ada", "Ada", "Customer", "Ada"])
        self.assertCountEqual([len(request.body["ids"]) for request in node.requests], [1, 2])

    def test_a_long_list_goes_in_parts_and_an_outage_keeps_what_was_answered(self):
        node = self.fake(everyone_is_ada, problem(503, "sealed"))
        result = self.connect(node).resolve((uuid4() for _ in range(2500)), ["display_name"])
        self.assertEqual((len(result.subjects), len(result.unavailable), len(node.requests)), (1000, 1500, 2))

    def test_a_slow_nodes_answer_counts_after_the_next_node_was_asked(self):
        second = self.fake(silent)
        slow = self.fake(lambda handler: until(lambda: second.requests) and everyone_is_ada(handler))
        self.assertEqual(self.connect(slow, second, attempt_timeout=0.001).name(ID), "Ada")
        self.assertEqual(len(slow.requests), 1)

    def test_silence_everywhere_gives_labels_and_one_warning(self):
        client = self.connect(self.fake(silent), read_timeout=0.02)
        with self.assertLogs("cloakroom") as logs:
            self.assertEqual([client.name(ID), client.name(ID)], ["Customer 63b6"] * 2)
        self.assertEqual(len(logs.output), 1)
        self.assertEqual(self.failure(client.resolve, [ID], ["email"]).code, "unreachable")

    def test_a_call_over_the_budget_does_not_fail_the_others_of_its_batch(self):
        for refusal in problem(429, "budget"), problem(413, "too-large"):
            node = self.fake(lambda handler, no=refusal: (no if handler.body["ids"][2:] else everyone_is_ada)(handler))

            async def page(node=node):
                async with AsyncCloakroom(self.connect(node, partial_budget=False)) as client:
                    export = client.resolve([uuid4() for _ in range(3)], ["display_name"])
                    return await asyncio.gather(export, client.name(ID), client.name(ID), return_exceptions=True)

            refused, *names = asyncio.run(page())
            self.assertEqual((type(refused), names), (CloakroomError, ["Ada", "Ada"]))
            self.assertEqual([len(request.body["ids"]) for request in node.requests], [4, 1, 3])

    def test_a_denial_is_not_asked_again_for_each_call_of_a_batch(self):
        node, errors = self.fake(problem(403, "denied")), []

        async def page():
            async with AsyncCloakroom(self.connect(node, on_error=errors.append)) as client:
                await asyncio.gather(client.name(ID), client.name(uuid4()))

        asyncio.run(page())
        self.assertEqual((len(node.requests), len(errors)), (1, 1))

    def test_an_answer_to_another_request_is_dropped_with_its_connection(self):
        def person(name, id):
            headers = f"X-Request-Id: from-a-proxy\r\nCloakroom-Request-Id: {id}\r\n"
            return answer(200, {"id": ID, "version": "01", "fields": {"display_name": name}}, headers)

        def own(handler):
            person("Ada", handler.headers["Cloakroom-Request-Id"])(handler)

        node = self.fake(person("Bo", "another"), own, person("Bo", "another"))
        client = self.connect(node, retries=1)
        self.assertEqual(client.get(ID).fields, {"display_name": "Ada"})
        self.assertNotEqual(node.requests[0].port, node.requests[1].port)
        error = self.failure(client.deposit, {})
        self.assertTrue(error.outcome_unknown and "another request" in error.message)
        self.assertEqual(len({request.headers["Cloakroom-Request-Id"] for request in node.requests}), 4)

    def test_the_stream_resumes_starts_over_and_reports_a_denial(self):
        stream = answer(200, "event: reset\nid: c1\ndata: {}\n\nevent: alive\nid: cut-off\ndata: {}\n")
        node = self.fake(stream, problem(400, "malformed"), problem(403, "denied"))
        errors = []
        self.connect(node, cache=CacheOptions(silence=60), on_error=errors.append).names([])
        self.assertIn('"events": denied', str(until(lambda: errors)[0]))
        self.assertEqual([request.headers["Last-Event-ID"] for request in node.requests[:3]], [None, "c1", None])

    def test_a_stream_that_began_late_is_replaced(self):
        node = self.fake(lambda handler: handler.wfile.write(b"HTTP/1.1 200 -\r\n\r\n"), problem(403, "denied"))
        errors = []
        with patch("cloakroom._follower.now", lambda: Moment(400 * len(node.requests), 0)):
            self.connect(node, cache=CacheOptions(silence=600), on_error=errors.append).names([])
            until(lambda: errors)


class Writes(Case):
    def test_a_deposit_moves_on_with_the_same_key_and_the_next_call_stays_there(self):
        problems = problem(503, "sealed"), problem(504, "outcome-unknown"), problem(404, "no-route")
        for failure in hang_up, answer(502, ""), *problems:
            nodes = self.fake(failure), self.fake(stored)
            client = self.connect(*nodes)
            client.deposit({})
            client.deposit({})
            first, second = ([request.headers["Idempotency-Key"] for request in node.requests] for node in nodes)
            self.assertEqual(first, second[:1])
            self.assertNotEqual(*second)

    def test_each_attempt_of_a_deposit_says_when_its_key_was_drawn_unless_the_key_is_the_callers(self):
        nodes = self.fake(hang_up), self.fake(stored)
        client = self.connect(*nodes)
        client.deposit({})
        client.deposit({}, idempotency_key="own")
        first, retry, own = (request.headers["Cloakroom-Drawn"] for node in nodes for request in node.requests)
        self.assertRegex(first, r"^at=\d{13}, age=\d+$")
        self.assertEqual(retry.split(",")[0], first.split(",")[0])
        self.assertIsNone(own)

    def test_an_update_that_may_have_arrived_is_repeated_only_with_a_version(self):
        nodes = self.fake(hang_up), self.fake(stored)
        self.assertTrue(self.failure(self.connect(*nodes).update, ID, {}).outcome_unknown)
        self.assertEqual(len(nodes[1].requests), 0)
        self.connect(*nodes).update(ID, {}, version="01")

    def test_a_failed_call_reports_a_nodes_refusal_and_not_a_later_dead_address_or_proxy(self):
        for later in hang_up, answer(502, ""):
            nodes = self.fake(problem(503, "sealed")), self.fake(later)
            error = self.failure(self.connect(*nodes, retries=0).get, ID)
            self.assertEqual((error.code, error.outcome_unknown), ("sealed", False))
            error = self.failure(self.connect(*nodes, retries=0).deposit, {})
            self.assertEqual((error.code, error.outcome_unknown), ("sealed", True))

    def test_retries_end_and_a_later_503_does_not_hide_an_unknown_outcome(self):
        node = self.fake(hang_up, problem(503, "overloaded", "Retry-After: 1\r\n"))
        error = self.failure(self.connect(node, retries=1).deposit, {})
        self.assertEqual((error.code, error.outcome_unknown, len(node.requests)), ("overloaded", True, 2))
        self.assertEqual(vars(pickle.loads(pickle.dumps(error))), vars(error))  # as task queues pass it on

    def test_a_429_is_not_retried_and_a_redirect_is_not_followed(self):
        other = self.fake(stored)
        node = self.fake(problem(429, "rate", "Retry-After: 1\r\n"), answer(307, "", f"Location: {other.url}\r\n"))
        client = self.connect(node, other)
        self.assertEqual(self.failure(client.deposit, {}).retry_after, 1)
        self.assertEqual(self.failure(client.deposit, {}).status, 307)
        self.assertEqual(len(other.requests), 0)

    def test_a_resolve_over_its_budget_fails_without_waiting_or_asking_another_node(self):
        other = self.fake(everyone_is_ada)
        node = self.fake(problem(429, "budget", "Retry-After: 2678400\r\n"))
        error = self.failure(self.connect(node, other, attempt_timeout=60).resolve, [ID], ["display_name"])
        self.assertEqual((error.code, error.retry_after, len(other.requests)), ("budget", 2678400, 0))

    def test_a_value_that_json_lacks_is_refused_by_its_field(self):
        node = self.fake(stored)
        client = self.connect(node)
        numbers = float("nan"), float("-inf"), Decimal("1984")
        for value in *numbers, datetime(1984, 7, 23), b"1984", {1984}, "1984\udcfc":
            for fields in {"email": None, "born": value}, {"born": {"in": [value]}}:
                with self.assertRaisesRegex((TypeError, ValueError), "^'born' cannot be sent") as caught:
                    client.update(ID, fields)
                self.assertNotIn("1984", repr(caught.exception))
                self.assertIsNone(caught.exception.__context__)
        with self.assertRaisesRegex(ValueError, "^'subject' cannot be sent"):
            client.look_up(Source("issuer", "M\udcfcller"))
        client.deposit({"address": {"number": 2**64 + 1}})
        self.assertEqual([request.body for request in node.requests], [{"fields": {"address": {"number": 2**64 + 1}}}])

    def test_a_closed_client_sends_nothing(self):
        client = self.connect(self.fake(stored))
        client.close()
        self.assertEqual(self.failure(client.deposit, {}).code, "closed")


class Secrets(Case):
    def test_bad_options_are_refused_without_being_quoted(self):
        addresses = [], "secret", "http://secret.invalid", "https://localhost:secret", "https://a:secret@localhost"
        for bad in *({"addresses": address} for address in addresses), {"token": "secret\nx"}, {"read_timeout": 0}:
            with self.assertRaises(ValueError) as caught:
                self.connect(**{"addresses": "http://localhost", **bad})
            self.assertNotIn("secret", shown(caught.exception))

    def test_errors_show_no_value_or_token(self):
        for reply in answer(200, '{"id":secret'), answer("secret", ""), answer(400, {"title": "secret"}):
            client = self.connect(self.fake(reply), retries=0)
            self.assertNotIn("secret", shown(self.failure(client.deposit, {"email": "secret"})) + repr(vars(client)))

    def test_results_show_no_value(self):
        fields = {"email": "secret"}
        results = Source("secret", "secret"), Person(ID, "01", fields), Resolved({ID: fields}, [], [], ["secret"])
        self.assertNotIn("secret", repr(results))
