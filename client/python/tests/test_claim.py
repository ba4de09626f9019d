import tempfile
from pathlib import Path
from uuid import UUID, uuid4

from fakes import Case

from cloakroom import Claimed
from cloakroom.testing import start_node

SCHEMA = "fields:\n  - { name: email, type: email, unique: true, purposes: [contact], max_retention: 1y }\n"


class Claim(Case):
    def test_a_claim_says_what_became_of_each_person(self):
        with tempfile.TemporaryDirectory() as folder:
            Path(folder, "schema.yaml").write_text(SCHEMA)
            with start_node(schema=Path(folder, "schema.yaml")) as node:
                client, values = node.client, {"email": "ada@example.org"}
                lost, kept = (UUID(client.deposit(values, provisional=wait).id) for wait in (True, "1h"))
                grant = client.mint_deposit(["email"], origin="https://shop.example", provisional=True)
                client.claim(kept)
                self.assertEqual(self.failure(client.claim, lost).code, "value-taken")
                self.assertEqual(self.failure(client.claim, grant.id).code, "not-found")
                self.assertEqual(self.failure(client.deposit, values).code, "value-taken")
                unknown = [uuid4() for _ in range(1500)]
                result = client.claim_all([lost, *unknown, None, kept, str(kept)])
                self.assertEqual(result, Claimed([kept, str(kept)], [lost], [None, *unknown], []))
