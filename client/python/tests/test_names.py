import asyncio
import itertools
import time
from unittest.mock import patch
from uuid import UUID

from fakes import ID, Case, answer

from cloakroom import AsyncCloakroom, CacheOptions, Pseudonym, label
from cloakroom._stream import Event, Moment

BO, NAMELESS, EMPTY, NUMBER, MISSING = (f"000{n}{ID[4:]}" for n in range(5))
IDS = ID, BO, NAMELESS, EMPTY, NUMBER, MISSING, ID.upper(), UUID(BO), Pseudonym(ID), None, "", 7


class Names(Case):
    """The fast paths of `names` must agree with `resolve`."""

    def setUp(self):
        self.people = {id: {"display_name": v} for id, v in {ID: "Ada", BO: "Bo", EMPTY: "", NUMBER: 7}.items()}
        self.people[NAMELESS] = {}
        follower = patch("cloakroom._follower.Follower.start")  # the test supplies the events
        follower.start()
        self.addCleanup(follower.stop)
        self.node = self.fake(self.serve)
        self.client = self.connect(self.node, cache=CacheOptions(silence=600, max_age=600))
        self.hear(known=Moment(time.monotonic(), time.time()))
        self.client.names(IDS)

    def serve(self, handler):
        ids = handler.body["ids"]
        missing = [id for id in ids if id not in self.people]
        answer(200, {"subjects": {}, "values": list(map(self.people.get, ids)), "missing": missing})(handler)

    def hear(self, **event):
        self.client._session.cache.apply(Event(**event))

    def agree(self):
        found = self.client.resolve(IDS, ["display_name"], linearizable=True).subjects
        values = {id: fields.get("display_name") for id, fields in found.items()}

        async def compare(awaited):
            for ids in (), *itertools.combinations_with_replacement(IDS, 2):
                want = {id: v if (v := values.get(id)) and isinstance(v, str) else label(id) for id in ids}
                for got in self.client.names(iter(ids)), await awaited.names(iter(ids)):
                    self.assertEqual(list(got.items()), list(want.items()))

        asyncio.run(compare(AsyncCloakroom(self.client)))

    def test_odd_ids_and_values(self):
        self.agree()

    def test_an_erased_or_restricted_person(self):
        del self.people[ID]
        self.hear(ids=[ID])
        self.agree()

    def test_a_broken_stream(self):
        del self.people[ID]
        with patch("time.time", return_value=time.time() + 600):
            self.agree()

    def test_each_person_counts_once_and_fresh_reads_bypass_the_cache(self):
        self.client.names([ID, ID, BO])
        self.client.names([ID, MISSING])
        for options in [{"linearizable": True}, {"after": "index"}] * 2:
            self.client.names([ID], **options)
        stats = self.client.cache_stats()
        self.assertEqual((stats.hits, stats.misses, len(self.node.requests)), (3, 7, 6))
