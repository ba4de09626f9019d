from fakes import Case

from cloakroom import Source
from cloakroom.testing import start_node

LOGIN = Source("https://id.example", "kim"), {"display_name": "Kim"}


class Erasure(Case):
    def test_a_scheduled_erasure_blocks_a_login_until_it_is_cancelled(self):
        with start_node() as node:
            client = node.client
            id = client.find_or_create(*LOGIN).id
            self.assertEqual(client.schedule_erasure(id, block_source=True)["blocked_sources"], 1)
            self.assertEqual(self.failure(client.find_or_create, *LOGIN).code, "blocked")
            self.assertEqual(client.cancel_erasure(id)["state"], "cancelled")
            self.assertEqual(client.find_or_create(*LOGIN).id, id)

    def test_the_error_of_a_login_during_the_delay_lets_a_site_keep_the_account(self):
        with start_node(safe=True) as node:
            client = node.client
            id = client.find_or_create(*LOGIN).id
            date = client.schedule_erasure(id)["erase_at"]
            error = self.failure(client.find_or_create, *LOGIN)
            self.assertEqual((error.code, error.status, error.erase_at, error.pseudonym), ("erased", 409, date, id))
            self.assertNotIn(id, f"{error} {error!r} {error.args}")
            assert error.pseudonym
            self.assertEqual(client.cancel_erasure(error.pseudonym)["state"], "cancelled")
            self.assertEqual(client.find_or_create(*LOGIN).id, id)
