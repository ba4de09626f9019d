import asyncio

from fakes import ID, Case, everyone_is_ada, stored, until

from cloakroom import AsyncCloakroom, CacheOptions


def actors(node):
    posts = [request for request in node.requests if request.method == "POST"]
    return [request.headers.get("Cloakroom-Actor", "").encode("latin-1").decode() for request in posts]


class Actors(Case):
    def test_a_view_names_its_actor_in_utf8_on_the_clients_connection(self):
        node = self.fake(stored)
        client = self.connect(node, actor="job")
        with client.as_actor("Zoë 李") as view:
            view.deposit({})
        client.deposit({})
        self.assertEqual(actors(node), ["Zoë 李", "job"])
        self.assertEqual(node.requests[0].port, node.requests[1].port)
        client.close()
        self.assertEqual(self.failure(view.deposit, {}).code, "closed")

    def test_a_bad_actor_is_refused_without_being_quoted(self):
        client = self.connect(self.fake())
        client.as_actor("é" * 128)
        for actor in None, 7, "", "é" * 129, "secret\r\n", "secret\x85", "secret\ud800", " secret":
            with self.assertRaisesRegex(ValueError, "^an actor(?!.*secret)"):
                client.as_actor(actor)

    def test_actors_share_neither_a_request_nor_a_cached_value(self):
        def serve(handler):
            if handler.command == "POST":
                everyone_is_ada(handler)
            else:
                handler.wfile.write(b'HTTP/1.1 200 -\r\n\r\nevent: alive\ndata: {"at_ms":0}\n\n')

        node = self.fake(serve)
        client = self.connect(node, cache=CacheOptions(silence=60))
        client.names([])  # starts the stream
        until(lambda: client.cache_stats().live)

        async def pages():
            async with AsyncCloakroom(client) as shared:
                await asyncio.gather(*(shared.as_actor(actor).name(ID) for actor in "aab"))
                for actor in "ac":
                    async with shared.as_actor(actor) as view:
                        await view.name(ID)
                await shared.name(ID)
                return shared.cache_stats().hits

        self.assertEqual(asyncio.run(pages()), 1)
        self.assertCountEqual(actors(node), ["a", "b", "c", ""])
