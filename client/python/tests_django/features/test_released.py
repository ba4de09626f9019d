"""What release 0.4.0 has left in the databases and migrations of applications."""

import io
from uuid import UUID

from django.core.management import CommandError, call_command
from django.db import connection
from django.db.migrations.loader import MigrationLoader
from django.db.migrations.writer import MigrationWriter
from django.test import TestCase, TransactionTestCase

from cloakroom.django import _pending
from cloakroom.django.fields import PersonalField
from cloakroom.django.migrations._columns import column_names

ROW = """INSERT INTO cloakroom_pendingwrite (person, action, field, draft, retry_at)
VALUES ('00000000000000000000000000000001', %s, 'email', '00000000000000000000000000000002', '2026-12-27 10:00:00')"""


class Released(TestCase):
    def test_pending_writes_are_read(self) -> None:
        with connection.cursor() as cursor:
            cursor.executemany(ROW, [["update"], ["claim"], ["erase"], ["moved"]])
        got = _pending.PendingWrite.objects.order_by("id").values_list("person", "action", "field", "draft")
        actions = _pending.UPDATE, _pending.CLAIM, _pending.ERASE, _pending.MOVED_OUT
        self.assertEqual(list(got), [(UUID(int=1), action, "email", UUID(int=2)) for action in actions])

    def test_the_first_migration_stays_and_changes_get_new_ones(self) -> None:
        state = MigrationLoader(None).project_state(("cloakroom", "0001_initial"))
        fields = state.models["cloakroom", "pendingwrite"].fields
        self.assertEqual(
            {name: field.max_length for name, field in fields.items()},
            {"id": None, "person": 32, "action": 6, "field": 255, "draft": 32, "retry_at": None},
        )
        call_command("makemigrations", "cloakroom", check=True, verbosity=0)

    def test_a_field_is_written_to_migrations_as_before(self) -> None:
        text, _ = MigrationWriter.serialize(PersonalField("email"))
        self.assertEqual(text, "cloakroom.django.fields.PersonalField('email')")


class Upgrade(TransactionTestCase):
    def migrate(self, *target: str) -> None:
        call_command("migrate", *target, verbosity=0)

    def has_principal(self) -> bool:
        return "principal" in column_names(connection, "cloakroom_pendingwrite")

    def test_the_table_is_whole_before_any_migration_of_the_project(self) -> None:
        self.addCleanup(self.migrate, "cloakroom")
        self.migrate("cloakroom", "zero")
        self.migrate("cloakroom", "0001")
        self.assertTrue(self.has_principal())
        old = (
            MigrationLoader(None).project_state(("cloakroom", "0001_initial")).apps.get_model("cloakroom.PendingWrite")
        )
        for target in "0001", "0002":
            with connection.schema_editor() as editor:
                editor.delete_model(old)
                editor.create_model(old)
            old.objects.create(person=UUID(int=1), action="erase")
            self.migrate("cloakroom", target)
            self.assertEqual(list(_pending.PendingWrite.objects.values_list("action", "principal")), [("erase", "")])
        self.migrate("cloakroom", "0001")
        self.assertTrue(self.has_principal())
        self.assertRaisesRegex(CommandError, "1 erasures are not done", self.migrate, "cloakroom", "zero")


class Sql(TransactionTestCase):
    def test_only_the_second_migration_adds_the_new_columns(self) -> None:
        for name, adds in ("0001", False), ("0002", True):
            sql = call_command("sqlmigrate", "cloakroom", name, stdout=io.StringIO())
            self.assertEqual('"principal"' in sql, adds)
