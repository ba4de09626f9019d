import copy
import io
import json
import tracemalloc
import unittest
from unittest.mock import patch
from uuid import uuid4

from fakes import ID

from cloakroom._cache import Cache, CacheOptions
from cloakroom._call import Answer
from cloakroom._resolver import Query, fetch
from cloakroom._stream import Moment, read_events

MAX_BYTES = 200_000


class WarmCache(unittest.TestCase):
    """The cache holds ID, ten seconds into a stream, on clocks that the test moves."""

    def setUp(self):
        self.now = self.slept = 0
        clocks = patch.multiple("time", monotonic=lambda: self.now, time=lambda: self.now + self.slept)
        clocks.start()
        self.addCleanup(clocks.stop)
        self.cache = Cache(CacheOptions(max_bytes=MAX_BYTES))
        self.hear(0, "hello", lease_ms=3000)
        self.hear(10, "alive", at_ms=10_000)
        self.keep(10)
        self.assertTrue(self.serves())

    def hear(self, now, name, **data):
        self.now = now
        stream = io.BytesIO(f": comment\n\nevent: {name}\r\ndata: {json.dumps(data)}\n\n".encode())
        for event in read_events(stream, Moment(0, 0)):
            self.cache.apply(event)

    def keep(self, begun, id=ID):
        self.cache.keep({id: {"display_name": "Ada"}}, "q", begun)

    def serves(self):
        served = bool(self.cache.names([ID], "q"))
        self.assertEqual(bool(self.cache.get([ID], "q")), served)
        return served

    def test_an_answer_that_was_overtaken_expires_in_time(self):
        self.keep(10, other := str(uuid4()))
        self.keep(8)
        self.hear(67, "alive", at_ms=67_000)
        self.assertTrue(self.serves())
        self.now = 68
        self.assertFalse(self.serves())
        self.assertTrue(self.cache.names([other], "q"))

    def test_a_longer_lease_voids_earlier_reads(self):
        self.hear(11, "hello", lease_ms=6000)
        self.assertFalse(self.serves())

    def test_a_write_drops_the_person_for_every_query(self):
        self.cache.keep({ID: {"a": [1]}}, "other", 10)
        self.cache.forget(ID.upper())
        self.assertFalse(self.serves() or self.cache.get([ID], "other") or self.cache.stats().bytes)

    def test_an_event_voids_the_reads_of_the_next_two_leases(self):
        for at, name, data in (11, "changes", {"erased": [ID]}), (19, "changes", {"changed": [ID]}), (27, "reset", {}):
            self.hear(at, name, **data)
            self.assertFalse(self.serves())
            self.hear(at + 7, "alive", at_ms=1000 * (at + 7))
            self.keep(at + 6)
            self.assertFalse(self.serves())
            self.keep(at + 6.001)
            self.assertTrue(self.serves())

    def test_silence_counts_from_at_ms_not_from_an_events_arrival(self):
        self.hear(14, "alive", at_ms=10_500)
        self.hear(15.499, "changes")
        self.assertTrue(self.serves())
        self.now = 15.5
        self.assertFalse(self.serves())
        self.cache.trim()
        self.assertEqual(self.cache.stats().bytes, 0)

    def test_a_sleep_stops_the_cache_and_ends_the_stream(self):
        self.slept = 5
        self.assertFalse(self.serves())
        with self.assertRaisesRegex(ValueError, "slept"):
            self.hear(11, "alive", at_ms=11_000)

    def test_a_caller_cannot_change_a_cached_value(self):
        query = Query(("a",), None, None, None, False, False, None)
        for fields in {"a": "text"}, {"a": [1]}:
            self.cache.keep({ID: copy.deepcopy(fields)}, query.cache_key(), 10)
            for _ in range(2):
                got = fetch(None, self.cache, [ID], query).resolved({ID: ID}).subjects[ID]
                self.assertEqual(got, fields)
                got["a"] *= 2

    def test_a_hit_names_the_withheld_fields(self):
        query = Query(("a", "b", "c"), None, None, None, False, False, None)
        for send in lambda _: Answer(200, None, {"subjects": {ID: {"a": "text"}}}, 0, withheld=["b", "*"]), None:
            self.assertEqual(fetch(send, self.cache, [ID], query).resolved({ID: ID}).withheld, ["b", "*"])

    def test_a_line_over_the_limit_proves_nothing(self):
        self.hear(16, "changes", at_ms=16_000, changed=["0000"] * 200_000)
        self.assertFalse(self.cache.stats().live)

    def test_the_cache_keeps_to_its_query_memory_and_age(self):
        self.assertFalse(self.cache.get([ID], "other"))
        tracemalloc.start()
        self.addCleanup(tracemalloc.stop)
        for _ in range(2000):
            self.keep(10, str(uuid4()))
        self.assertLess(tracemalloc.get_traced_memory()[0], MAX_BYTES)
        self.hear(70, "alive", at_ms=70_000)
        self.assertEqual(self.cache.stats().bytes, 0)

    def test_the_cache_keeps_to_its_memory_with_an_actor_for_each_person(self):
        tracemalloc.start()
        self.addCleanup(tracemalloc.stop)
        for actor in range(2000):
            query = Query(("a",), None, None, None, False, False, str(actor))
            self.cache.keep({str(uuid4()): json.loads('{"display_name":"Ada"}')}, query, 10)
        self.assertLess(tracemalloc.get_traced_memory()[0], MAX_BYTES)
