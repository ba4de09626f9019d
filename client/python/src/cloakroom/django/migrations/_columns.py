"""The columns of 0002_principal, which a project's migrations need even if they depend only on 0001_initial.

Django may run those migrations between the two, in either direction. So 0001_initial and the start of `migrate` add
the columns too, and only the reverse of 0001_initial removes them.
"""

from typing import Any

from django.db import migrations, models
from django.db.migrations.loader import MigrationLoader

_TABLE = "cloakroom_pendingwrite"


class _AddColumn(migrations.AddField):
    def database_forwards(self, app_label: str, schema_editor: Any, from_state: Any, to_state: Any) -> None:
        if schema_editor.collect_sql or self.name not in column_names(schema_editor.connection, _TABLE):
            super().database_forwards(app_label, schema_editor, from_state, to_state)

    def database_backwards(self, app_label: str, schema_editor: Any, from_state: Any, to_state: Any) -> None:
        """Release 0.12.0 works with the column, because it has a default."""


ADD_COLUMNS = (
    _AddColumn("pendingwrite", "principal", models.CharField(max_length=64, default="", db_default="")),
    _AddColumn("pendingwrite", "actor", models.CharField(max_length=256, default="", db_default="")),
    _AddColumn("pendingwrite", "refused", models.BooleanField(default=False, db_default=False)),
)


class AddColumnsEarly(migrations.SeparateDatabaseAndState):
    reduces_to_sql = False  # sqlmigrate prints them with 0002_principal


def column_names(connection: Any, table: str) -> set[str]:
    """Return nothing if the table does not exist."""
    if table not in connection.introspection.table_names():
        return set()
    with connection.cursor() as cursor:
        return {column.name for column in connection.introspection.get_table_description(cursor, table)}


def add_missing_columns(connection: Any) -> None:
    names = column_names(connection, _TABLE)
    if not names or all(operation.name in names for operation in ADD_COLUMNS):
        return
    migration = migrations.Migration("columns", "cloakroom")
    migration.operations = list(ADD_COLUMNS)
    state = MigrationLoader(None).project_state(("cloakroom", "0001_initial"))
    with connection.schema_editor() as editor:
        migration.apply(state, editor)
