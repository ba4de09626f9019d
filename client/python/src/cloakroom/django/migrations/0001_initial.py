from typing import Any

from django.core.management import CommandError
from django.db import migrations, models

from .._pending import ERASE, NO_ROW, PendingWrite, next_try
from ._columns import ADD_COLUMNS, AddColumnsEarly


def _keep_erasures(_: Any, editor: Any) -> None:
    erasures = models.Q(action=ERASE) | models.Q(action=NO_ROW, refused=True)
    if count := PendingWrite.objects.using(editor.connection.alias).filter(erasures).count():
        raise CommandError(f"{count} erasures are not done, and would be forgotten. Run cloakroom_sync first.")


class Migration(migrations.Migration):
    initial = True

    operations = (
        migrations.CreateModel(
            name="PendingWrite",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("person", models.UUIDField()),
                ("action", models.CharField(max_length=6)),
                ("field", models.CharField(default="", max_length=255)),
                ("draft", models.UUIDField(db_index=True, null=True)),
                ("retry_at", models.DateTimeField(db_index=True, default=next_try)),
            ],
            options={"default_permissions": (), "unique_together": {("person", "action", "field")}},
        ),
        AddColumnsEarly(database_operations=ADD_COLUMNS),
        migrations.RunPython(migrations.RunPython.noop, _keep_erasures, hints={"model_name": "pendingwrite"}),
    )
