import asyncio
import sqlite3
from contextlib import closing
from dataclasses import asdict
from uuid import uuid4

from fakes import ID, Case, answer, hang_up, problem

from cloakroom import AsyncCloakroom, BrowserGrant

ORIGIN = "https://shop.example"
MINTED = {"grant": "ckg1_secret", "expires": "2030-01-02T03:04:05Z"}


class Mint(Case):
    def test_a_read_grant_takes_ids_as_a_database_gives_them_and_the_clients_settings(self):
        node = self.fake(answer(201, {"id": ID, "version": "01"}, "Cloakroom-Index: i1\r\n"), answer(200, MINTED))
        client = self.connect(node, purpose="care")
        client.deposit({})
        other = uuid4()
        grant = client.as_actor("e7").mint_read([ID.upper(), None, 4711, other, ID], origin=ORIGIN, ttl="5m")
        request = node.requests[1]
        settings = {"fields": ["display_name"], "ttl": "5m", "purpose": "care", "partial_budget": True}
        self.assertEqual(request.body, {"ids": [ID, str(other)], "origin": ORIGIN, **settings})
        self.assertEqual([request.headers["Cloakroom-Actor"], request.headers["Cloakroom-Index"]], ["e7", "i1"])
        self.assertEqual(asdict(grant), {**MINTED, "ids": [ID, str(other)], "id": ""})
        self.assertNotIn("secret", f"{grant} {grant!r}")

    def test_a_page_gets_an_empty_grant_if_it_has_nobody_or_minting_fails(self):
        node, errors = self.fake(problem(403, "denied")), []
        client = self.connect(node, on_error=lambda error: errors.append(error.code))
        crowd = [uuid4() for _ in range(1000)]
        for ids in [], [None], crowd + [str(id) for id in crowd]:
            self.assertEqual(client.mint_read(ids, origin=ORIGIN), BrowserGrant())
        with self.assertRaisesRegex(ValueError, "at most 1000 people, not 1001"):
            client.mint_read([ID, *crowd], origin=ORIGIN)
        with self.assertRaises(TypeError):
            client.mint_read(ID, origin=ORIGIN)
        self.assertEqual((errors, len(node.requests)), (["denied"], 1))

    def test_a_write_grant_is_retried_as_a_read_and_its_failure_raises(self):
        written = answer(200, {**MINTED, "id": ID})
        node = self.fake(written, written, problem(403, "denied"))
        client = self.connect(self.fake(hang_up), node, partial_budget=True)
        with self.assertRaisesRegex(TypeError, "provisional"):
            client.mint_deposit(["email"], origin=ORIGIN)  # pyright: ignore[reportCallIssue]
        created = client.mint_deposit(["email"], origin=ORIGIN, domain="shop", provisional=False)
        self.assertEqual(created, BrowserGrant(**MINTED, id=ID))
        client.mint_update(ID.upper(), ["email"], origin=ORIGIN)
        common = {"write": True, "fields": ["email"], "origin": ORIGIN}
        self.assertEqual(
            [r.body for r in node.requests],
            [{**common, "domain": "shop", "provisional": False}, {**common, "ids": [ID]}],
        )
        self.assertEqual(self.failure(client.mint_update, None, ["email"], origin=ORIGIN).code, "malformed-id")
        self.assertEqual(self.failure(client.mint_deposit, ["email"], origin=ORIGIN, provisional=True).code, "denied")

    def test_asyncio_reads_a_database_cursor_in_its_own_thread(self):
        node = self.fake(answer(200, {**MINTED, "id": ID}))

        async def page():
            with closing(sqlite3.connect(":memory:")) as db:
                async with AsyncCloakroom(self.connect(node)) as client:
                    view = client.as_actor("e7")
                    await view.mint_deposit(["email"], origin=ORIGIN, provisional=True)
                    await view.mint_update(ID, ["email"], origin=ORIGIN)
                    return await view.mint_read((id for (id,) in db.execute("SELECT ?", [ID])), origin=ORIGIN)

        self.assertEqual(asyncio.run(page()).ids, [ID])
        self.assertEqual([request.headers["Cloakroom-Actor"] for request in node.requests], ["e7"] * 3)
