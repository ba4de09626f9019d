import asyncio
from uuid import UUID

from fakes import ID, Case, answer, problem

from cloakroom import Arranged, AsyncCloakroom, CloakroomError

OTHER = "00000000-0000-4000-8000-000000000002"


def page(ids, complete, cursor=None, **more):
    return answer(200, {"ids": ids, "complete": complete, **({"cursor": cursor} if cursor else {}), **more})


class Search(Case):
    def test_pages_follow_the_cursor_to_another_node_and_a_gap_is_an_error_at_the_end(self):
        first = self.fake(page([ID], True, "c1", subjects={ID: {"email": "a@b.c"}}), problem(503, "sealed"))
        second = self.fake(page([OTHER], False))
        client = self.connect(first, second, purpose="care")
        pages = client.search_pages("name", contains="ad", limit=1, fields=iter(["email"]), domain="shop", after="i7")
        hits = next(pages)
        self.assertEqual((hits.subjects, repr(hits)), ({ID: {"email": "a@b.c"}}, "Hits(complete=True)"))
        self.assertEqual(next(pages).ids, [OTHER])
        self.assertEqual(self.failure(next, pages).code, "incomplete")
        [request] = second.requests
        want = {"field": "name", "contains": "ad", "limit": 1, "fields": ["email"], "cursor": "c1", "domain": "shop"}
        self.assertEqual(request.body, want)
        self.assertEqual((request.headers["Cloakroom-Purpose"], request.headers["Cloakroom-Index"]), ("care", "i7"))

    def test_search_and_arrange_send_the_order(self):
        node = self.fake(page([ID], True, "c"), page([], True), page([], True), answer(200, {"ids": [ID]}))
        client = self.connect(node)
        list(client.search_pages("name", order="descending", order_by=iter(["last", "first"]), locale="sv"))
        client.search("name", order="ascending", order_by="last")
        client.arrange([ID], "name", order="ascending", locale="sv")
        got = [(r.body["order"], r.body.get("order_by"), r.body.get("locale")) for r in node.requests]
        want = [("descending", ["last", "first"], "sv")] * 2 + [("ascending", "last", None), ("ascending", None, "sv")]
        self.assertEqual(got, want)

    def test_find_by_email_needs_the_purpose_of_the_call_or_of_the_client(self):
        node = self.fake(page([ID], True))
        with self.assertRaisesRegex(TypeError, 'purpose="login"'):
            self.connect(node).find_by_email("ada@example.org")
        self.assertEqual(self.connect(node, purpose="shop").find_by_email("ada@example.org"), ID)
        self.assertEqual([request.headers["Cloakroom-Purpose"] for request in node.requests], ["shop"])

    def test_find_by_email_never_guesses(self):
        for want, *answers in [
            (ID, page([ID], True)),
            (ID, page([], False, "c"), page([ID], False)),
            (None, page([], False, "c"), page([], True)),
            ("incomplete", page([], False)),
            ("ambiguous", page([ID, OTHER], True, "c")),
            ("ambiguous", page([ID], False, "c"), page([OTHER], True)),
            ("no-route", page([ID], False, "c"), problem(404, "no-route")),
            ("bad-answer", answer(200, {"complete": True})),
        ]:
            node = self.fake(*answers)
            try:
                got = self.connect(node, retries=0).find_by_email("ada@example.org", purpose="contact")
            except CloakroomError as error:
                got = error.code
            self.assertEqual(got, want)
            self.assertEqual(node.requests[0].body, {"field": "email", "equals": "ada@example.org", "limit": 2})
            self.assertEqual(node.requests[0].headers["Cloakroom-Consistency"], "linearizable")

    def test_arrange_sends_distinct_pseudonyms_and_answers_with_the_ids_as_given(self):
        node = self.fake(answer(200, {"ids": [ID], "missing": [], "unavailable": [OTHER]}))
        client = self.connect(node)
        self.assertEqual(client.arrange([None], "name"), Arranged([], [], [], [None]))
        result = client.arrange([UUID(ID), OTHER, 7, ID, ID], "name", contains="", order="ascending")
        self.assertEqual(result, Arranged([UUID(ID), ID], [], [OTHER], [7]))
        want = {"ids": [ID, OTHER], "field": "name", "order": "ascending"}
        self.assertEqual([request.body for request in node.requests], [want])

    def test_asyncio_has_the_same_calls(self):
        node = self.fake(page([], False, "c"), page([OTHER], True), page([ID], True))

        async def main():
            client = AsyncCloakroom(self.connect(node))
            self.assertEqual([hits.ids async for hits in client.search_pages("name", contains="ad")], [[], [OTHER]])
            self.assertEqual((await client.search("name", contains="ad")).ids, [ID])
            self.assertEqual(await client.find_by_email("ada@example.org", purpose="contact"), ID)
            self.assertEqual((await client.arrange([UUID(ID)], "name")).ids, [UUID(ID)])

        asyncio.run(main())

    def test_a_query_that_cannot_be_sent_is_in_no_error(self):
        with self.assertRaisesRegex(ValueError, "^'contains'(?!.*Love)"):
            self.connect(self.fake()).search("name", contains="Love\ud800")
