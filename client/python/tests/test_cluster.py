"""Runs against real nodes, which TestClients in internal/test/hosts starts. The last test kills the first node."""

import os
import signal
from os import environ
from uuid import UUID, uuid4

from fakes import ID, Case, until

from cloakroom import Arranged, CacheOptions, Resolved, Source, label

ADDRESSES = environ["CLOAKROOM_ADDR"].split(",")


def until_cached(client, id):
    hits = client.cache_stats().hits
    until(lambda: client.name(id) and client.cache_stats().hits > hits)


class RealNodes(Case):
    def real(self, **options):
        cluster = {"addresses": ADDRESSES, "token": environ["CLOAKROOM_TOKEN"], "ca_file": environ["CLOAKROOM_CACERT"]}
        return self.connect(**cluster | options, attempt_timeout=None, retries=100)

    def test_a_person_is_stored_changed_tied_to_a_login_and_erased(self):
        client = self.real()
        source = Source("https://login.example.org", str(uuid4()))
        ada = client.deposit({"display_name": "Ada", "email": "ada@example.org"}, ttl="1h")
        changed = client.update(ada.id, {"display_name": "Zoë 李", "email": None}, version=ada.version)
        self.assertEqual(self.failure(client.update, ada.id, {"display_name": "Late"}, version=ada.version).status, 412)
        self.assertEqual(self.failure(client.deposit, {"birth_date": "soon"}).faults[0]["field"], "birth_date")
        self.assertIn("schema: birth_date is not a date", str(self.failure(client.deposit, {"birth_date": "soon"})))
        until(lambda: client.name(ada.id, form="masked", after=changed.index) == "Z***")

        self.assertIsNone(client.look_up(source))
        client.tie_source(ada.id, source)
        self.assertEqual(until(lambda: client.look_up(source)).id, ada.id)
        login = client.find_or_create(source, {"display_name": "Ada"})
        self.assertEqual((login.id, login.created), (ada.id, False))
        self.assertEqual(client.get(ada.id, linearizable=True).fields, {"display_name": "Zoë 李"})

        self.assertEqual(client.erase(UUID(ada.id))["receipt"]["id"], ada.id)
        self.assertIsNone(client.get(ada.id))

    def test_a_taken_value_is_refused_and_every_page_of_a_search_comes(self):
        client = self.real()
        names = ["Anna Straße", "Bo STRASSE", "Çelik Strasse"]
        ids = [client.deposit({"display_name": name, "email": "two@example.org"}).id for name in names]
        client.update(ids[0], {"phone": "+493012345"})
        self.assertEqual(self.failure(client.deposit, {"phone": "+493012345"}).code, "value-taken")
        self.assertEqual(self.failure(client.find_by_email, "two@example.org", purpose="contact").code, "ambiguous")
        self.assertIsNone(client.find_by_email("nobody@example.org", purpose="contact"))

        pages = client.search_pages("display_name", contains="strasse", limit=1, linearizable=True)
        hits = [id for page in pages for id in page.ids]
        arranged = client.arrange([*hits, ID], "display_name", order="ascending", linearizable=True)
        self.assertEqual(arranged, Arranged(ids, [ID], [], []))

        order = {"order": "descending", "order_by": ["email", "display_name"], "locale": "sv"}
        pages = client.search_pages("display_name", contains="strasse", limit=1, linearizable=True, **order)
        self.assertEqual([id for page in pages for id in page.ids], ids[::-1])

    def test_each_actor_has_a_budget_of_their_own(self):
        client = self.real(token=lambda: environ["WARD_TOKEN"], partial_budget=True)
        self.assertEqual(self.failure(client.deposit, {"display_name": "Ada"}).code, "denied")
        zoe, li = client.as_actor("Zoë"), client.as_actor("李")
        ada, bo = (zoe.deposit({"display_name": name}).id for name in ("Ada", "Bo"))
        self.assertEqual([zoe.name(ada), li.name(bo)], ["Ada", "Bo"])
        result = zoe.resolve([ada, bo], ["display_name"])
        self.assertEqual((list(result.subjects), result.over_budget), ([ada], [bo]))

    def test_odd_ids_take_no_name_off_a_page(self):
        client = self.real()
        ada = client.deposit({"display_name": "Ada"})
        subjects = {id: {"display_name": "Ada"} for id in (ada.id.upper(), UUID(ada.id))}
        invalid = [None, 4711, "", "01890a5d-ac96-774b-bcce-b302099a8057"]
        want = Resolved(subjects, [ID], [], invalid)
        until(lambda: client.resolve([*subjects, ID, ID, *invalid], ["display_name"], after=ada.index) == want)
        self.assertEqual(client.names([]), {})

    def test_a_nodes_certificate_is_refused_without_its_ca(self):
        client = self.real(addresses=ADDRESSES[0], ca_file=None)
        self.assertIn("CERTIFICATE_VERIFY_FAILED", str(self.failure(client.get, ID)))

    def test_when_a_node_falls_silent_and_dies_calls_and_the_cache_go_on(self):
        reader, writer = self.real(cache=CacheOptions(silence=2, max_age=3600)), self.real()
        ada, bo, cy = (writer.deposit({"display_name": name}).id for name in ("Ada", "Bo", "Cy"))
        until_cached(reader, ada)
        reader.erase(ada)
        self.assertEqual(reader.name(ada), label(ada))
        until_cached(reader, bo)

        os.kill(int(environ["FIRST_PID"]), signal.SIGSTOP)
        until(lambda: writer.name(bo) == "Bo")  # its shard may need a new leader
        writer.erase(bo)
        until(lambda: reader.name(bo) == label(bo))
        until_cached(reader, cy)  # the stream has moved to another node
        writer.erase(cy)
        until(lambda: reader.name(cy) == label(cy))

        os.kill(int(environ["FIRST_PID"]), signal.SIGKILL)
        self.assertTrue(self.real().deposit({"display_name": "Di"}).id)
        self.assertFalse(self.failure(self.real(addresses=ADDRESSES[0]).update, ID, {}).outcome_unknown)
