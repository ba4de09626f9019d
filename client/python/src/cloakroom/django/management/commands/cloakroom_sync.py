"""The command cloakroom_sync."""

from typing import Any

from django.apps import apps
from django.core.management import BaseCommand, CommandError
from django.db import DEFAULT_DB_ALIAS, router

from .... import CloakroomError
from ..._connection import batched, check_answered, client
from ..._pending import MOVED_OUT, UPDATE, PendingWrite, finish_all
from ...models import PersonModel


class Command(BaseCommand):
    help = "Finishes the writes that a crash or an outage has interrupted, and claims the person of every row."

    def add_arguments(self, parser: Any) -> None:
        parser.add_argument("--database", default=DEFAULT_DB_ALIAS)
        parser.add_argument(
            "--erase-moved", action="store_true", help="Erase the values that migrations have moved out."
        )

    def handle(self, *_: Any, database: str, erase_moved: bool, **options: Any) -> None:
        moved = PendingWrite.objects.using(database).filter(action=MOVED_OUT)
        if erase_moved:
            moved.update(action=UPDATE)
        elif moved.exists():
            self.stdout.write("Cloakroom still has values that have moved out. Erase them with --erase-moved.")
        finish_all(database)
        tables = {m._meta.get_field("pseudonym").model for m in apps.get_models() if issubclass(m, PersonModel)}
        try:
            faulty = sum(
                self._claim(table, database) for table in tables if router.allow_migrate_model(database, table)
            )
        except CloakroomError as error:
            raise CommandError(error) from error
        if (left := PendingWrite.objects.using(database).count()) or faulty:
            raise CommandError(f"{faulty} rows need attention, and {left} writes are pending.")
        self.stdout.write("Every row has its person, and no write is pending.")

    def _claim(self, model: Any, db: str) -> int:
        rows = model._base_manager.using(db).exclude(pseudonym=None).order_by().values_list("pseudonym", "pk")
        faulty = 0
        for batch in map(dict, batched(rows.iterator(), 1000)):
            result = client().claim_all(batch)
            check_answered(result.unavailable)
            for people, problem in (
                (result.missing, "is erased or has expired: delete the row, or empty its pseudonym"),
                (result.value_taken, "lost a unique value: give them a new one"),
            ):
                for person in people:
                    self.stdout.write(f"{model._meta.label} {batch[person]}: the person {problem}")
                    faulty += 1
        return faulty
