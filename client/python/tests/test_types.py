import asyncio
import json
import pickle
from datetime import date, datetime
from uuid import UUID, uuid4

from fakes import Case

from cloakroom import AsyncCloakroom, Cloakroom, from_marker, to_marker
from cloakroom.testing import start_node

BORN = date(984, 7, 3)


class Types(Case):
    @classmethod
    def setUpClass(cls):
        cls.node = start_node()
        cls.addClassCleanup(cls.node.stop)
        cls.client = cls.node.client

    def test_an_id_equals_its_uuid_and_stays_a_string(self):
        written = self.client.deposit({"email": "id@example.org"}).id
        text = str(written)
        column = UUID(text)
        for id in (
            written,
            self.client.get(column).id,
            self.client.update(column, {"display_name": "Ada"}).id,
            self.client.find_by_email("id@example.org", purpose="contact"),
            self.client.search("email", equals="id@example.org").ids[0],
            from_marker(to_marker(column)),
        ):
            self.assertEqual([id == column, column == id, id == text, id != column, column != id], [1, 1, 1, 0, 0])
            self.assertEqual([id == uuid4(), id != uuid4(), id == 7, id != 7], [0, 1, 0, 1])
            self.assertEqual([{text: 1}[id], {column: 1}[id.uuid], json.dumps(id)], [1, 1, f'"{text}"'])
            self.assertIs(type(pickle.loads(pickle.dumps(id))), str)

    def test_an_empty_address_finds_nobody(self):
        self.assertEqual(
            [self.client.find_by_email(address, purpose="contact") for address in ("", " \t")], [None, None]
        )

    def test_a_date_goes_in_and_out(self):
        id = self.client.deposit({"display_name": "Dated", "birth_date": BORN}).id
        self.assertEqual(self.client.get(id).fields["birth_date"], "0984-07-03")
        with Cloakroom(self.node.address, self.node.token, dates=["birth_date"]) as dated:
            for fields in (
                dated.get(id).fields,
                dated.resolve([id], ["birth_date"]).subjects[id],
                dated.search("display_name", contains="dated", fields=["birth_date"]).subjects[id],
                asyncio.run(AsyncCloakroom(dated).resolve([id], ["birth_date"])).subjects[id],
            ):
                self.assertEqual(fields["birth_date"], BORN)
            self.assertIsInstance(dated.resolve([id], ["birth_date"], form="masked").subjects[id]["birth_date"], str)
            self.assertEqual(dated.hide("born 0984-07-03", [id], ["birth_date"]).text, "born [BIRTH_DATE_1]")
            self.assertRaises(TypeError, dated.update, id, {"birth_date": datetime(1984, 7, 3)})
