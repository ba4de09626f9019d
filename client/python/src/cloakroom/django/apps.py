"""Registers the app."""

import functools
import warnings
from importlib import import_module
from typing import Any

from django.apps import AppConfig
from django.conf import settings
from django.core.management import CommandError
from django.core.signals import setting_changed
from django.db import DEFAULT_DB_ALIAS, connections, migrations
from django.db.models.signals import post_migrate, pre_migrate

from .._reports import hide_from_django
from ._actor import default_actor
from ._connection import client, may_write
from .migrations._columns import add_missing_columns


class CloakroomConfig(AppConfig):
    name = "cloakroom.django"
    label = "cloakroom"
    default_auto_field = "django.db.models.BigAutoField"

    def ready(self) -> None:
        import_module(".checks", __package__)
        import_module("._setting_checks", __package__)
        pre_migrate.connect(_add_columns, sender=self)
        pre_migrate.connect(_adapt_allauth, sender=self)
        pre_migrate.connect(import_module("._historical", __package__).guard, sender=self)
        import_module("._natural_keys", __package__).guard_all()
        import_module("._pickles", __package__).guard_queries()
        import_module("._upsert", __package__).guard_inserts()
        import_module("._withheld", __package__).extend_django()
        if self.apps.is_installed("django.contrib.admin"):
            import_module("._admin_history", __package__).extend_django()
        hide_from_django()
        setting_changed.connect(_reconnect)
        post_migrate.connect(_finish_migrations, sender=self)


def _reconnect(setting: str, **_: Any) -> None:
    if setting == "CLOAKROOM":
        client.cache_clear()


def _add_columns(using: str = DEFAULT_DB_ALIAS, **_: Any) -> None:
    add_missing_columns(connections[using])


def _adapt_allauth(plan: Any = (), **_: Any) -> None:
    """One migration of allauth converts the users' addresses to lower case in SQL. Cloakroom ignores case anyway."""
    for migration, _backwards in plan:
        if type(migration).__module__ == "allauth.account.migrations.0006_emailaddress_lower":
            code = functools.partial(_lower_only_columns, migration.operations[0].code)
            migration.operations = [migrations.RunPython(code, migrations.RunPython.noop)]


def _lower_only_columns(forwards: Any, apps: Any, editor: Any) -> None:
    from django.test import override_settings

    name = getattr(settings, "ACCOUNT_USER_MODEL_EMAIL_FIELD", "email")
    is_column = name and apps.get_model(settings.AUTH_USER_MODEL)._meta.get_field(name).concrete
    with override_settings(ACCOUNT_USER_MODEL_EMAIL_FIELD=name if is_column else None):
        forwards(apps, editor)


@default_actor("migrate")
def _finish_migrations(using: str, plan: Any = None, **_: Any) -> None:
    """Claim the people whom a migration has moved in, also if an earlier run died before it could."""
    from ._commit import finish_for_migration  # models load after this module
    from ._pending import CLAIM, NO_ROW, REMOVED, UPDATE, PendingWrite, has_outbox

    if not may_write(using) or not has_outbox(using):
        return
    is_flush = plan is None
    if (plan or is_flush) and PendingWrite.objects.using(using).filter(action__in=(NO_ROW, REMOVED)).exists():
        text = (
            "A migration or flush erases nobody. cloakroom_sync fails while the people or values that it left remain."
        )
        warnings.warn(text, RuntimeWarning, stacklevel=1)
    if is_flush:
        return
    left = finish_for_migration(using)
    if plan and (count := left.filter(action=UPDATE).count()):
        text = f"{count} changes are pending, and only Django sees them yet. Run cloakroom_sync with this token."
        warnings.warn(text, RuntimeWarning, stacklevel=1)
    if count := left.filter(action=CLAIM).count():
        raise CommandError(f"{count} people are not claimed yet, and vanish within seven days. Run migrate again.")
