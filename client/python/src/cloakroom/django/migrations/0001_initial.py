from django.db import migrations, models

from .._pending import next_try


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
    )
