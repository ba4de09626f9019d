"""What release 0.4.0 has left in the databases and migrations of applications."""

from uuid import UUID

from django.core.management import call_command
from django.db import connection
from django.db.migrations.loader import MigrationLoader
from django.db.migrations.writer import MigrationWriter
from django.test import TestCase

from cloakroom.django import _pending
from cloakroom.django.fields import PersonalField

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
