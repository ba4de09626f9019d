from fakes import Case

from cloakroom import Source
from cloakroom.testing import start_node


class Erasure(Case):
    def test_a_scheduled_erasure_blocks_a_login_and_a_cancellation_takes_one_back(self):
        with start_node() as node:
            client, login = node.client, (Source("https://id.example", "kim"), {"display_name": "Kim"})
            first = client.find_or_create(*login).id
            self.assertEqual(client.schedule_erasure(first, block_source=True)["blocked_sources"], 1)
            self.assertEqual(self.failure(client.find_or_create, *login).code, "blocked")
            self.assertEqual(self.failure(client.cancel_erasure, first, take_back=True).code, "not-found")
            self.assertEqual(client.cancel_erasure(first)["state"], "cancelled")

            client.schedule_erasure(first)
            second = client.find_or_create(*login).id
            self.assertTrue(client.cancel_erasure(first)["sources_taken"])
            self.assertEqual(client.cancel_erasure(first, take_back=True)["taken_from"], [second])
            self.assertEqual(client.find_or_create(*login).id, first)
