import socket
import subprocess
import sys
import tempfile
from pathlib import Path
from urllib.parse import urlsplit

from fakes import Case, until

from cloakroom import CloakroomError
from cloakroom.testing import start_node


def gone(address):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", urlsplit(address).port)) != 0


class StartNode(Case):
    def test_a_node_ends_with_its_process_and_does_not_keep_it_alive(self):
        start = "import os, cloakroom.testing as t; node = t.start_node(); print(node.address, flush=True); "
        for end in "pass", "os.kill(os.getpid(), 9)":
            address = subprocess.run([sys.executable, "-c", start + end], capture_output=True, timeout=60).stdout
            self.assertRegex(address, b"^http:")
            until(lambda address=address: gone(address.strip()))

    def test_a_node_has_the_fields_of_its_schema_file(self):
        with tempfile.TemporaryDirectory() as folder:
            schema = Path(folder, "pets.yaml")
            schema.write_text("fields:\n  - { name: pet, type: text, purposes: [display], max_retention: 1y }\n")
            with start_node(schema=schema) as node:
                self.assertEqual(node.client.name(node.client.deposit({"pet": "Rex"}).id, field="pet"), "Rex")
        self.assertTrue(gone(node.address))

    def test_a_reset_forgets_people_erasures_and_budgets(self):
        with start_node(budget="2/1h") as node:
            for _ in range(3):
                self.assertIsNone(node.client.find_by_email("ada@example.org", purpose="contact"))
                ada = node.client.deposit({"display_name": "Ada", "email": "ada@example.org"}, idempotency_key="ada")
                self.assertEqual(node.client.name(ada.id), "Ada")
                node.reset()
                with self.assertRaises(CloakroomError) as raised:
                    node.client.update(ada.id, {"display_name": "Ada"})
                self.assertEqual(raised.exception.code, "not-found")

    def test_a_node_that_cannot_start_says_why(self):
        with self.assertRaisesRegex(RuntimeError, "No such file.*CLOAKROOM_PROGRAM"):
            start_node(program="/nowhere/cloakroom")
        with self.assertRaisesRegex(RuntimeError, "(?s)before it was ready.*no such file"):
            start_node(schema="nowhere.yaml")
