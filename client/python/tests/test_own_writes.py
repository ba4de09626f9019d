from unittest.mock import patch
from uuid import UUID, uuid4

from fakes import ID, Case, answer, hang_up

from cloakroom import Source
from cloakroom._call import Call
from cloakroom._writes import Writes


def demands(requests):
    return [request.headers["Cloakroom-Consistency"] or request.headers["Cloakroom-Index"] for request in requests]


def wrote(id, index):
    return answer(200, {"id": id, "version": "01"}, f"Cloakroom-Index: {index}\r\n")


def nobody(handler):
    person = {"id": ID, "version": "01", "fields": {}}
    answer(200, {**person, "ids": [], "subjects": {}, "missing": handler.body.get("ids")})(handler)


class OwnWrites(Case):
    def setUp(self):
        clock = patch("time.monotonic", return_value=0)
        self.now = clock.start()
        self.addCleanup(clock.stop)

    def test_for_one_lease_reads_of_a_person_carry_the_index_of_their_write(self):
        node = self.fake(wrote(ID, "i1"), nobody)
        client = self.connect(node)
        client.as_actor("nurse").deposit({})
        for self.now.return_value in 3, 4:
            client.names([uuid4(), ID.upper()])
            client.resolve([UUID(ID)], ["name"])
            client.arrange([ID], "name")
            client.search("name", equals="Ada")
            client.look_up(Source("i", "s"))
            client.name(uuid4())
        self.assertEqual(demands(node.requests[1:]), ["i1"] * 5 + [None] * 7)

    def test_a_get_asks_for_a_lease_only_if_told_and_then_still_sees_own_writes(self):
        node = self.fake(nobody, nobody, wrote(ID, "i1"), nobody)
        client = self.connect(node)
        client.get(ID)
        client.get(ID, linearizable=False)
        client.update(ID, {})
        client.get(ID, linearizable=False)
        self.assertEqual(demands(node.requests), ["linearizable", "lease", None, "lease"])
        self.assertEqual(node.requests[3].headers["Cloakroom-Index"], "i1")

    def test_a_read_that_one_index_cannot_cover_is_linearizable(self):
        bo, cy = str(uuid4()), str(uuid4())
        node = self.fake(wrote(ID, "i1"), wrote(bo, "i2"), hang_up, nobody)
        client = self.connect(node)
        client.deposit({})
        client.deposit({})
        self.assertTrue(self.failure(client.update, cy, {}).outcome_unknown)
        client.name(bo)
        client.names([ID, bo])
        client.name(ID, after="of-another-client")
        client.name(cy)
        client.search("name", equals="Ada")
        self.assertEqual(demands(node.requests[3:]), ["i2"] + ["linearizable"] * 4)

    def test_an_index_that_the_cluster_does_not_know_fails_no_read(self):
        unknown = answer(400, {"type": "/problems/malformed", "detail": "header Cloakroom-Index is not one that…"})
        node = self.fake(wrote(ID, "i1"), unknown, nobody)
        client = self.connect(node)
        client.deposit({})
        client.name(ID)
        self.assertEqual(demands(node.requests[1:]), ["i1", "linearizable"])

    def test_writes_that_do_not_fit_into_memory_are_seen_too(self):
        writes = Writes()
        for number in range(10_001):
            writes.add(f"id{number}", f"i{number}")
        sent = writes.send(Call("GET", "/", {}, about=["id10000"]), lambda call: call)
        self.assertEqual(sent.headers, {"Cloakroom-Consistency": "linearizable"})
