"""Registers the app."""

from typing import Any

from django.apps import AppConfig
from django.core.management import CommandError
from django.core.signals import setting_changed
from django.db import connections
from django.db.models.signals import post_migrate

from ._connection import client


class CloakroomConfig(AppConfig):
    name = "cloakroom.django"
    label = "cloakroom"
    default_auto_field = "django.db.models.BigAutoField"

    def ready(self) -> None:
        setting_changed.connect(_reconnect)
        post_migrate.connect(_finish_migrations, sender=self)


def _reconnect(setting: str, **_: Any) -> None:
    if setting == "CLOAKROOM":
        client.cache_clear()


def _finish_migrations(using: str, **_: Any) -> None:
    """Claim the people whom a migration has moved in, also if an earlier run died before it could."""
    from ._pending import CLAIM, PendingWrite, finish_all  # models load after this module

    if PendingWrite._meta.db_table in connections[using].introspection.table_names():
        finish_all(using)
        if left := PendingWrite.objects.using(using).filter(action=CLAIM).count():
            raise CommandError(f"{left} people are not claimed yet, and vanish within seven days. Run migrate again.")
