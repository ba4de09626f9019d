"""Django's command flush, which also records whose rows it deletes."""

from typing import Any

from django.core.management.color import no_style
from django.core.management.commands import flush
from django.db import connections

from ..._pending import PendingWrite, tables
from ..._rowless import record_table
from ...migrations._columns import add_missing_columns


class Command(flush.Command):
    def handle(self, **options: Any) -> None:
        if "inhibit_post_migrate" in options:  # a TransactionTestCase is cleaning up
            return super().handle(**options)
        connection = connections[options["database"]]
        execute = connection.ops.execute_sql_flush

        def record_and_flush(_statements: list[str]) -> None:
            """Keep the pending writes, which include erasures."""
            add_missing_columns(connection)
            for table in tables(connection.alias):
                if table._meta.managed:
                    record_table(connection.alias, table)
            names = connection.introspection.django_table_names(only_existing=True, include_views=False)
            names = [name for name in names if name != PendingWrite._meta.db_table]
            resets = options.get("reset_sequences", True)
            cascades = options.get("allow_cascade", False)
            execute(connection.ops.sql_flush(no_style(), names, reset_sequences=resets, allow_cascade=cascades))

        connection.ops.execute_sql_flush = record_and_flush  # Django calls it once the user has confirmed
        try:
            return super().handle(**options)
        finally:
            del connection.ops.execute_sql_flush
