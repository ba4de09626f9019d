"""The database and the node after a restore, a copy or an expiry."""

import io
import tempfile
from unittest import mock

from django.core.exceptions import ImproperlyConfigured
from django.core.management import call_command
from django.db import connection
from django.test import TransactionTestCase, override_settings

from cloakroom import CloakroomError

from .helpers import OwnNode, crash_after_commit, customer, fresh, requests, rolled_back, sync
from .models import Customer, Guest

COMMAND = "cloakroom.django.management.commands.cloakroom_sync"


class Sync(OwnNode, TransactionTestCase):
    def real(self, name=None):
        return override_settings(CLOAKROOM={**self.options, "database": name or connection.settings_dict["NAME"]})

    def test_people_without_rows_are_reported_and_erased_on_request(self):
        kept, lost = customer("kept"), customer("lost")
        with rolled_back():
            customer("nobody")
        Customer.objects.filter(pk=lost.pk)._raw_delete("default")
        with self.real():
            self.assertRegex(sync(), f"^{lost.pseudonym} has no row.*\n1 rows or people")
            self.assertEqual([sync("--without-rows", "ignore"), sync("--without-rows", "erase"), sync()], ["ok"] * 3)
        self.assertEqual((customer("lost").email, fresh(kept).username), ("lost@example.org", "kept"))

    def test_a_cancellation_names_the_customer_whose_address_was_taken(self):
        ada, bob = customer("ada"), customer("bob")
        for row in ada, bob:
            self.node.client.schedule_erasure(row.pseudonym)
        customer("again", email="ada@example.org")
        with tempfile.NamedTemporaryFile("w") as token:
            print(self.node.token, file=token, flush=True)
            said = sync("--cancel-erasures", token.name)
        self.assertEqual(said.count("the person is back"), 2)
        self.assertIn(f"Customer {ada.pk}: the person lost a unique value", said)
        self.assertIn("1 rows or people need attention", said)

    def test_an_erasure_that_cannot_look_for_anybody_fails(self) -> None:
        customer("ada")
        with mock.patch(f"{COMMAND}.schema", dict):
            self.assertIn("Nobody was erased", sync("--without-rows", "erase"))
            self.assertEqual(sync(), "ok")
        with mock.patch(f"{COMMAND}.search", side_effect=CloakroomError("budget", "used up", 429)):
            self.assertIn("People without a row may remain", sync("--without-rows", "erase"))
            self.assertIn("not fully compared", sync())

    def test_a_model_that_was_not_searched_is_named(self) -> None:
        out = io.StringIO()
        with mock.patch(f"{COMMAND}.schema", return_value={"username": {"search": "partial"}}):
            call_command("cloakroom_sync", "--without-rows", "erase", stdout=out)
        self.assertIn("Guest was not searched", out.getvalue())
        self.assertNotIn("Customer was not searched", out.getvalue())

    def test_lost_and_leftover_values_are_reported(self):
        ada, guest = customer("ada"), Guest.objects.create()
        self.node.client.update(ada.pseudonym, {"username": None})
        self.node.client.update(guest.pseudonym, {"phone": "+493012345678"})
        with self.real():
            said = sync()
        self.assertIn(f"Customer {ada.pk}: username has expired", said)
        self.assertIn("Guest has no field phone", said)

    def test_a_table_that_differs_from_its_model_gets_advice(self):
        with mock.patch.object(Guest._meta, "db_table", "renamed"):
            self.assertIn("run migrate", sync())

    def test_a_copy_of_the_database_changes_nobody(self):
        ada = customer("ada")
        with crash_after_commit():
            customer("bob").delete()
        with self.real("db.example.org/shop"):
            ada.save()
            ada.email = "ADA@example.org"
            for write in ada.save, ada.delete, lambda: customer("eve"), sync:
                self.assertRaisesRegex(ImproperlyConfigured, "own node", write)
            self.assertEqual(fresh(ada).email, "ada@example.org")

    def test_saves_and_logins_renew_only_after_a_tenth_of_the_retention(self):
        ada = customer("ada")

        def patches(act):
            with requests() as calls:
                act()
            return [call.body for call in calls if call.method == "PATCH"]

        for act in fresh(ada).save, lambda: ada.save(update_fields=["username"]), lambda: self.client.force_login(ada):
            self.node.client.update(ada.pseudonym, {"username": "ada"}, ttl="335d")  # as 30 of 365 days after a write
            self.assertEqual(patches(act), [])
            self.node.client.update(ada.pseudonym, {"username": "ada"}, ttl="325d")
            (renewal,) = patches(act)
            self.assertIn(b'"username":"ada"', renewal)
            self.assertEqual(patches(act), [])
        self.node.client.update(ada.pseudonym, {"username": "ada"}, ttl="325d")
        ada.last_name = "King"
        renewal, change = patches(ada.save)  # the change has the renewal's version, and needs no second attempt
        self.assertEqual((b"username" in renewal, b"King" in change), (True, True))
