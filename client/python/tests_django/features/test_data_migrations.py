import re
from datetime import date
from unittest import mock

from django.apps import apps
from django.core.management import CommandError, call_command
from django.db import connection, migrations, models, transaction
from django.db.migrations.state import ProjectState
from django.db.models.signals import pre_migrate
from django.test import TransactionTestCase

from cloakroom.django import client
from cloakroom.django._connection import states
from cloakroom.django._pending import PendingWrite
from cloakroom.django.fields import PersonalField

from .helpers import OwnNode, crash_after_commit, customer, flag, fresh, sync
from .models import Customer, Guest, Member, Order

SCHEMA = "cloakroom.django.management.commands.cloakroom_sync.schema"


class Migrations(OwnNode, TransactionTestCase):
    def setUp(self):
        super().setUp()
        self.state = ProjectState.from_apps(apps)

    def apply(self, *operations, backwards=False):
        migration = type("Migration", (migrations.Migration,), {"operations": operations})("test", "features")
        pre_migrate.send(apps.get_app_config("cloakroom"), plan=[(migration, backwards)])
        with connection.schema_editor() as editor:
            return (migration.unapply if backwards else migration.apply)(self.state.clone(), editor)

    def run_python(self, code):
        self.apply(
            migrations.RunPython(lambda historical, _: code(lambda name: historical.get_model("features", name)))
        )

    def test_a_data_migration_reads_and_writes(self):
        ada = customer("ada", "Lovelace", "Ada", born=date(1815, 12, 10))
        Order.objects.create(customer=ada)

        def code(model):
            row = model("Order").objects.get().customer
            self.assertEqual((row.born, row.address, row.phone), (date(1815, 12, 10), None, ""))
            row.last_name, row.email = f"{row.first_name} {row.last_name}", "king@example.org"
            row.save()
            row.first_name = ""
            row.save(update_fields=["first_name"])
            model("Member").objects.create(username="member", born=date(1906, 12, 9))
            model("Staff").objects.bulk_create([model("Staff")(username="staff")])
            self.assertEqual(model("Customer").objects.get(email="king@example.org").pk, ada.pk)
            model("PersonTwin").objects.create(email="twin@example.org", first_name=" eva ")
            self.assertEqual(model("PersonTwin").objects.get().first_name, "EVA")

        self.run_python(code)
        want = {"username": "ada", "last_name": "Ada Lovelace", "email": "king@example.org", "birth_date": "1815-12-10"}
        self.assertEqual((client().get(ada.pseudonym).fields, sync()), (want, "ok"))
        rows = [(row.username, row.born) for row in Customer.objects.order_by("pk")[1:]]
        self.assertEqual(rows, [("member", date(1906, 12, 9)), ("staff", None)])

    def test_a_field_that_todays_model_lacks_has_text(self):
        guest = Guest.objects.create(last_name="Noether")
        self.state.add_field("features", "guest", "first_name", PersonalField("first_name"), True)

        def code(model):
            row = model("Guest").objects.get()
            row.last_name, row.first_name = f"{row.first_name}{row.last_name}!", "Emmy"
            row.save()
            model("Guest").objects.create()

        self.run_python(code)
        self.assertEqual(client().get(guest.pseudonym).fields, {"first_name": "Emmy", "last_name": "Noether!"})

    def test_a_failed_data_migration_changes_nobody(self):
        ada = customer("ada", "Lovelace")

        def code(model):
            row = model("Customer").objects.get()
            row.last_name = "King"
            row.save()
            with transaction.atomic():
                model("Customer").objects.update(last_name="Byron")

        self.assertRaisesRegex(Exception, "last_name", self.run_python, code)
        self.assertEqual(fresh(ada).last_name, "Lovelace")

    def test_a_write_before_the_apps_own_migration_names_the_dependency(self):
        def code(model):
            with connection.cursor() as cursor:
                cursor.execute(f"DROP TABLE {PendingWrite._meta.db_table}")
            with transaction.atomic():
                model("Guest").objects.create(last_name="Noether")

        self.assertRaisesRegex(CommandError, "add the dependency", self.run_python, code)

    def test_existing_rows_get_the_default_of_a_new_field(self):
        rows = [Guest.objects.create(last_name=name) for name in ("", "Noether", "Germain", "Hidden")]
        client().update(rows[2].pseudonym, {"last_name": None, "phone": "+493012345678"})
        flag(rows[3], restrictions={"*": True})
        self.state.remove_field("features", "guest", "last_name")
        self.apply(migrations.AddField("guest", "last_name", PersonalField("last_name")))
        flag(rows[3], restrictions={"*": False})
        self.assertEqual([fresh(row).last_name for row in rows], ["Unknown", "Noether", "Unknown", "Hidden"])

    def test_the_default_is_found_if_a_later_migration_renames_the_model(self):
        guest = Guest.objects.create(last_name="")
        self.state.alter_model_options("features", "guest", {"db_table": Guest._meta.db_table})
        self.state.rename_model("features", "Guest", "Visitor")
        self.state.remove_field("features", "visitor", "last_name")
        later = {("features", "0002"): mock.Mock(operations=[migrations.RenameModel("Visitor", "Guest")])}
        with mock.patch("cloakroom.django._historical.MigrationLoader", return_value=mock.Mock(disk_migrations=later)):
            self.apply(migrations.AddField("visitor", "last_name", PersonalField("last_name")))
        self.assertEqual(fresh(guest).last_name, "Unknown")

    def test_a_renamed_field_keeps_its_values(self):
        customer("ada", born=date(1815, 12, 10))
        rename, seen = migrations.RenameField("customer", "born", "birthday"), []
        read = migrations.RunPython(
            lambda a, _: seen.append(a.get_model("features", "Customer").objects.get().birthday)
        )
        self.apply(rename, read)
        self.apply(rename, backwards=True)
        self.assertEqual(seen, [date(1815, 12, 10)])

    def test_a_move_needs_its_base_class(self):
        for name, field in (
            ("points", PersonalField("phone")),
            ("phone", models.TextField(null=True)),
            ("phone", PersonalField("first_name")),
        ):
            self.assertRaisesRegex(
                CommandError, "MoveMigration", self.apply, migrations.AlterField("customer", name, field)
            )

    def assert_left_behind(self, *people):
        """No field has search: partial, so only the records can find these people."""
        self.assertEqual({*states(people).values()}, {"stored"})
        with mock.patch(SCHEMA, dict):
            for flags in (), ("--without-rows", "ignore"):
                said = sync(*flags)
                self.assertCountEqual(re.findall(r"(\S+) has no row", said), map(str, people))
            self.assertEqual([sync("--without-rows", "erase"), sync()], ["ok", "ok"])
        self.assertEqual({*states(people).values()}, {"erasure-scheduled"})

    def test_the_people_of_deleted_rows_are_recorded(self):
        rows = [customer("ada"), Member.objects.create(username="bob"), Guest.objects.create()]
        kept = Guest.objects.create()

        def code(model):
            model("Member").objects.all().delete()
            model("Staff").objects.only("points").delete()
            model("Guest").objects.all().delete()
            model("Guest").objects.create(pseudonym=kept.pseudonym)

        self.run_python(code)
        self.assert_left_behind(*(row.pseudonym for row in rows))

    def test_the_people_of_a_dropped_table_or_pseudonym_are_recorded(self):
        fields = [("id", models.AutoField(primary_key=True)), ("name", PersonalField("last_name"))]
        create = migrations.CreateModel("Pupil", [*fields, ("pseudonym", models.UUIDField(null=True))])
        delete = migrations.DeleteModel("Pupil")
        removals = [migrations.RemoveField("pupil", name) for name in ("name", "pseudonym")]
        empty = self.state
        for operations in [delete], [*removals, delete], [*reversed(removals), delete], None:
            self.state = self.apply(create)
            person = self.state.apps.get_model("features", "Pupil").objects.create(name="Noether").pseudonym
            if operations:
                self.apply(*operations)
            self.state = empty
            if not operations:
                self.apply(create, backwards=True)
            self.assert_left_behind(person)

    def test_the_values_of_a_removed_field_are_erased_on_request(self):
        guest = Guest.objects.create(last_name="Noether")
        client().update(guest.pseudonym, {"phone": "+493012345678"})
        self.state.add_field("features", "guest", "phone", PersonalField("phone"), True)
        self.apply(*(migrations.RemoveField("guest", name) for name in ("phone", "last_name")))
        self.assertIn("--erase-moved", sync())
        self.assertEqual(sync("--erase-moved"), "ok")
        self.assertEqual(client().get(guest.pseudonym).fields, {"last_name": "Noether"})  # today's model has it

    def test_flush_records_its_people_and_keeps_pending_erasures(self):
        ada, bob, guest = customer("ada"), customer("bob"), Guest.objects.create()
        with crash_after_commit():
            fresh(bob).delete()
        self.assertWarnsRegex(RuntimeWarning, "erases nobody", call_command, "flush", interactive=False)
        self.assertEqual(Customer.objects.count(), 0)
        flag(ada, hold=True)
        client().update(guest.pseudonym, {"last_name": "Noether"})
        with mock.patch(SCHEMA, dict):
            self.assertIn(f"{ada.pseudonym} has no row, but is held", sync("--without-rows", "erase"))
        flag(ada, hold=False)
        self.assert_left_behind(ada.pseudonym)
        self.assertEqual([*states([bob.pseudonym, guest.pseudonym]).values()], ["erased", "erasure-scheduled"])
