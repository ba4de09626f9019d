from django.core.management import CommandError, call_command
from django.db import connection, migrations, models
from django.db.migrations.state import ProjectState
from django.test import TransactionTestCase

from cloakroom.django import client
from cloakroom.django.fields import PersonalField
from cloakroom.django.operations import MoveMigration

from .helpers import OwnNode, flag

MODELS = "teacher", "pupil"


def migration(base, *operations):
    return type("Migration", (base,), {"operations": operations})("test", "school")


def columns():
    return [
        ("id", models.AutoField(primary_key=True)),
        ("mail", models.EmailField()),
        ("tel", models.CharField(max_length=13)),
    ]


class TwoTables(OwnNode, TransactionTestCase):
    def apply(self, migration):
        with connection.schema_editor() as editor:
            self.state = migration.apply(self.state.clone(), editor)
        call_command("migrate", verbosity=0)

    def rows(self, model):
        return self.state.apps.get_model("school", model).objects

    def setUp(self):
        super().setUp()
        self.state = ProjectState()
        self.apply(migration(migrations.Migration, *(migrations.CreateModel(name, columns()) for name in MODELS)))
        self.addCleanup(self.apply, migration(migrations.Migration, *map(migrations.DeleteModel, MODELS)))

    def test_they_move_together_or_not_at_all(self):
        move = migration(
            MoveMigration,
            *(migrations.AddField(name, "pseudonym", models.UUIDField(null=True)) for name in MODELS),
            *(migrations.AlterField(name, "mail", PersonalField("email")) for name in MODELS),
        )
        self.rows("teacher").create(mail="ada@example.org", tel="030 12345678")
        self.rows("pupil").create(mail="")
        for mail, problem in ("no address", "pupil first:\n1: email"), ("Ada@example.org", "teacher first:\n1: a row"):
            self.rows("pupil").update(mail=mail)
            self.assertRaisesRegex(CommandError, problem, self.apply, move)
        self.rows("pupil").update(mail="bob@example.org")
        self.apply(move)

        later = [migrations.AlterField(name, "tel", PersonalField("phone")) for name in MODELS]
        self.apply(migration(MoveMigration, *later))
        stored = [client().get(self.rows(name).get().pseudonym).fields for name in MODELS]
        self.assertEqual(stored, [{"email": "ada@example.org", "phone": "+493012345678"}, {"email": "bob@example.org"}])

        out = [migrations.AlterField("teacher", *column) for column in columns()[1:]]
        move = migration(MoveMigration, migrations.RemoveField("teacher", "pseudonym"), *out)
        ada, erased = self.rows("teacher").get(), client().deposit({"email": "eve@example.org"}).id
        self.rows("teacher").create(pseudonym=erased)
        client().erase(erased)
        flag(ada, restrictions={"*": True})
        self.assertRaisesRegex(CommandError, "first:\n1: .* restriction$", self.apply, move)
        flag(ada, restrictions={"*": False})
        client().update(ada.pseudonym, {"phone": "+4930123456789"})
        self.assertRaisesRegex(CommandError, "1: tel is longer", self.apply, move)
        client().update(ada.pseudonym, {"phone": "+493012345678"})
        self.apply(move)
        rows = self.rows("teacher").order_by("pk").values_list("mail", "tel")
        self.assertEqual(list(rows), [("ada@example.org", "+493012345678"), ("", "")])
