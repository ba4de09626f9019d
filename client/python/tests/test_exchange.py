"""A client's second read has an open connection, and so begins in the caller's thread."""

import io
import json
import random
import select
import threading
from types import SimpleNamespace
from unittest.mock import patch
from uuid import UUID

from fakes import ID, Case, answer, everyone_is_ada, hang_up, problem, silent

from cloakroom import CloakroomError, _exchange, _parse
from cloakroom._call import Call, plain_names, read_answer
from cloakroom._ids import canonical, canonical_all
from cloakroom._response import Response


def whole(handler, name, headers="", request_id=None):
    body = json.dumps({"subjects": {ID: {"display_name": name}}})
    request_id = request_id or handler.headers["Cloakroom-Request-Id"]
    head = f"HTTP/1.1 200 OK\r\nCloakroom-Request-Id: {request_id}\r\n{headers}"
    if "chunked" in headers:
        return f"{head}\r\n{len(body):x}\r\n{body}\r\n0\r\n\r\n".encode()
    return f"{head}Content-Length: {len(body)}\r\n\r\n{body}".encode()


def says(name, end=None, **options):
    return lambda handler: handler.wfile.write(whole(handler, name, **options)[:end])


class Exchange(Case):
    def test_the_usual_answer_needs_no_thread(self):
        def bytewise(handler):
            for byte in whole(handler, "Cy"):
                handler.wfile.write(bytes([byte]))

        node = self.fake(says("Ada"), says("Bo"), bytewise)
        client = self.connect(node, actor="zoë")
        client.name(ID)
        with patch("cloakroom._attempts.start_thread", side_effect=AssertionError):
            self.assertEqual([client.name(ID), client.name(ID)], ["Bo", "Cy"])
        first, second = ({**request.headers, "Cloakroom-Request-Id": ""} for request in node.requests[:2])
        self.assertEqual((first, node.requests[0].body), (second, node.requests[1].body))

    def test_other_answers_are_read_once(self):
        chunked, closing = (
            says("Bo", headers="Transfer-Encoding: chunked\r\n"),
            says("Cy", headers="Connection: close\r\n"),
        )
        node = self.fake(says("Ada"), chunked, says("D" * 300_000), problem(403, "denied"), closing, says("Eve"))
        client = self.connect(node, on_error=id)
        names = [client.name(ID)[:3] for _ in range(6)]
        self.assertEqual(names, ["Ada", "Bo", "DDD", "Cus", "Cy", "Eve"])
        self.assertEqual([request.port == node.requests[0].port for request in node.requests], [True] * 5 + [False])

    def test_the_next_node_is_asked_after_a_fault(self):
        for fault in silent, hang_up, says("Eve", end=10), says("Eve", end=-3), says("Eve", request_id="other"):
            other = self.fake(everyone_is_ada)
            client = self.connect(self.fake(says("Bo"), fault), other)
            self.assertEqual(client.name(ID), "Bo")
            with patch.object(client._session._cluster, "_patience", return_value=0.05):
                self.assertEqual((client.name(ID), len(other.requests)), ("Ada", 1))

    def test_an_answer_counts_that_ends_after_the_next_node_was_asked(self):
        asked = threading.Event()

        def slow(handler):
            handler.wfile.write(whole(handler, "Cy")[:-3])
            asked.wait(60)
            handler.wfile.write(whole(handler, "Cy")[-3:])

        client = self.connect(self.fake(says("Bo"), slow), self.fake(lambda _: asked.set()))
        client.name(ID)
        with patch.object(client._session._cluster, "_patience", return_value=0.05):
            self.assertEqual(client.name(ID), "Cy")

    def test_two_spellings_share_no_object(self):
        subjects = self.connect(self.fake(everyone_is_ada)).resolve([ID, UUID(ID), None], ["display_name"]).subjects
        self.assertIsNot(subjects[ID], subjects[UUID(ID)])

    def test_values_belong_to_the_ids_by_position(self):
        ids, values = [ID, ID[:-1] + "0", ID[:-1] + "1"], [{}, None, {"display_name": "Ada"}]
        node = self.fake(*(answer(200, {"subjects": {}, "values": v, "missing": ids[1:2]}) for v in (values, [{}])))
        client = self.connect(node)
        result = client.resolve(ids, ["display_name"])
        self.assertEqual((list(map(result.subjects.get, ids)), result.missing), (values, ids[1:2]))
        self.assertEqual(node.requests[0].headers["Prefer"], "ordered")
        with self.assertRaisesRegex(CloakroomError, "not Cloakroom's"):
            client.resolve(ids, ["display_name"])

    def test_legal_answers_of_a_proxy_are_read_on_a_new_and_on_a_kept_connection(self):
        def changed(change, headers=""):
            return lambda handler: handler.wfile.write(change(whole(handler, "Ada", headers)))

        def padded(text):
            head, end, body = text.partition(b"\r\n\r\n")
            return head.replace(b"\r\n", b" \t\r\n") + b" " + end + body

        hints = b"HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n"
        for name, respond in {
            "100": changed(lambda text: b"HTTP/1.1 100 Continue\r\n\r\n" + text),
            "102 and 103": changed(lambda text: b"HTTP/1.1 102 Processing\r\n\r\n" + hints + text),
            "white space": changed(padded),
            "white space and chunks": changed(padded, "Transfer-Encoding: chunked\r\n"),
            "lower case": changed(lambda text: text.replace(b"Content-Length: ", b"content-length:")),
            "no reason": changed(lambda text: text.replace(b"200 OK", b"200 ")),
        }.items():
            with self.subTest(name):
                client = self.connect(self.fake(respond, respond), retries=0)
                self.assertEqual([client.name(ID), client.name(ID)], ["Ada", "Ada"])

    def test_endless_interim_answers_fail(self):
        node = self.fake(lambda handler: handler.wfile.write(b"HTTP/1.1 103 Early Hints\r\n\r\n" * 100))
        self.assertEqual(self.failure(self.connect(node, retries=0).resolve, [ID], ["n"]).code, "unreachable")

    def test_a_connection_that_was_closed_while_idle_uses_up_no_attempt(self):
        def and_closes(handler):
            says("Ada")(handler)
            handler.close_connection = True

        client = self.connect(self.fake(and_closes, says("Bo")), retries=0)
        client.name(ID)
        idle = client._session._cluster._nodes[0]._idle[0][0].sock
        self.assertTrue(select.select([idle], [], [], 60)[0])
        self.assertEqual(client.name(ID), "Bo")

    def test_a_damaged_answer_counts_only_if_the_thread_would_read_the_same(self):
        chance = random.Random(1)
        exchange = _exchange.Exchange(None, "")
        call = Call("POST", "/", {}, expect="subjects")
        good = whole(None, "Ada", "Cloakroom-Index: aBc\r\n", request_id=exchange.request_id)
        for _ in range(2000):
            text = bytearray(good)
            at = chance.randrange(len(text))
            text[at : at + chance.randrange(3)] = chance.choice([b"", b"\r\n", b"\n", b" ", b":", b"0", b"\t", b"\xff"])
            exchange._received = bytes(text)
            if (taken := exchange._take_answer(call)) and taken is not _exchange._MORE:
                text = text.lstrip(b"\r\n")  # only httptools skips empty lines before an answer
                response = Response(SimpleNamespace(makefile=lambda _, text=text: io.BytesIO(text)))
                response.begin()
                self.assertEqual(read_answer(response, call, ""), taken)

    def test_a_list_of_ids_is_checked_like_each(self):
        chance = random.Random(1)
        for _ in range(20_000):
            text = list(f"{ID}|{ID}|{ID}")
            for _ in range(chance.randrange(3)):
                text[chance.randrange(len(text))] = chance.choice(["", "\ud800", *"048bcA- |?ä"])
            ids = "".join(text).split("|")
            self.assertEqual(canonical_all(ids), [canonical(id) for id in ids])


class Httptools(Case):
    def test_an_interruption_while_it_parses_reaches_the_caller(self):
        with patch.object(_parse._Parsed, "on_header", side_effect=KeyboardInterrupt):
            self.assertRaises(KeyboardInterrupt, _parse.parse, whole(None, "Ada", request_id="1"))


class ExchangeWithoutHttptools(Exchange):
    def setUp(self):
        self.assertTrue(_parse.httptools, "the other tests need httptools")
        self.addCleanup(patch.stopall)
        patch.object(_parse, "httptools", None).start()
        super().setUp()


class PlainNames(Case):
    def test_they_agree_with_json(self):
        texts = ["Zoë 李", "", 'a"},{"n":"b', "a\\", "a\n", "},{", 7, {"n": "Bo"}]
        people = [None, {}, {"n": "Ada", "m": "Bo"}, {"m": "Bo"}, *({"n": text} for text in texts)]
        taken = 0
        for values in ([first, second] for first in people for second in people):
            members = {"subjects": {}, "values": values, "missing": [], "invalid": []}
            body = json.dumps(members, separators=(",", ":"), ensure_ascii=False).encode()
            self.assertEqual([plain_names(body, "n", 3), plain_names(body[:-1], "n", 2)], [None, None])
            if names := plain_names(body, "n", 2):
                self.assertEqual([{"n": name} for name in names], values)
                taken += 1
        self.assertEqual(taken, 4)

    def test_a_page_keeps_each_name_with_its_id(self):
        def echo(handler):
            values = [{"display_name": id} for id in handler.body["ids"]]
            body = json.dumps({"subjects": {}, "values": values, "missing": [], "invalid": []}, separators=(",", ":"))
            answer(200, body, f"Cloakroom-Request-Id: {handler.headers['Cloakroom-Request-Id']}\r\n")(handler)

        client, other = self.connect(self.fake(echo)), f"0{ID[1:]}"
        for ids in [ID], [other, UUID(ID)], [ID.upper(), other, ID, other], [None, ID, other]:
            self.assertEqual(client.names(ids), {id: str(id).lower() if id else "Customer" for id in ids})
        self.assertEqual(client.resolve([ID], ["display_name"]).subjects, {ID: {"display_name": ID}})
