"""System checks for the settings, and for the packages that keep their own copy of a model's values."""

from collections.abc import Iterator
from importlib import import_module
from typing import Any

import django
from django.apps import apps
from django.conf import settings
from django.core import checks
from django.db import connections

from ._pending import tables
from .fields import personal_fields
from .models import PersonModel

# These packages keep changes, search indexes, login names, mails or requests in tables of their own.
_COPYING = "easyaudit", "field_history", "watson", "haystack", "wagtail.search", "axes", "post_office", "mailer", "silk"


@checks.register(checks.Tags.models)
def check_project(**_: Any) -> list[checks.CheckMessage]:
    found = [message for model in apps.get_models() if personal_fields(model) for message in _check_model(model)]
    return [*found, *_check_untested()]


def _check_untested() -> Iterator[checks.CheckMessage]:
    engines = {connections[db].vendor for db in connections if tables(db)} - {"postgresql", "sqlite", "unknown"}
    version = [] if django.VERSION[:2] in ((5, 2), (6, 0)) else [f"Django {django.get_version()}"]
    for name in *version, *sorted(engines):
        hint = "It is tested with Django 5.2 and 6.0, on PostgreSQL and SQLite."
        yield checks.Warning(f"cloakroom.django is not tested with {name}.", hint, id="cloakroom.W007")
    for app in filter(apps.is_installed, _COPYING):
        text = f"{app} can copy personal values to where no erasure reaches them."
        yield _error(text, "Keep the personal fields out of it.", None, "cloakroom.W008")


def _error(text: str, remedy: str, model: Any, id: str) -> checks.CheckMessage:
    """An id can begin with W, because projects have it in their settings."""
    hint = f'{remedy} To go on with this risk, add "{id}" to SILENCED_SYSTEM_CHECKS.'
    return checks.Error(text, hint, model, id)


def _check_model(model: Any) -> Iterator[checks.CheckMessage]:
    names = [field.name for field in personal_fields(model)]
    if not issubclass(model, PersonModel):
        hint = f"With django-simple-history, write HistoricalRecords(excluded_fields={names})."
        yield checks.Error("This model has copied fields that are in Cloakroom.", hint, model, "cloakroom.E002")
        return
    if tracked := [name for name in names if hasattr(vars(model).get(name), "tracker_attname")]:
        text = f"A FieldTracker reads {tracked} with a request for each row, and keeps them in pickles and caches."
        yield _error(text, "Name only other fields in its `fields`.", model, "cloakroom.W006")
    revisions: Any = apps.is_installed("reversion") and import_module("reversion.revisions")
    if revisions and revisions.is_registered(model) and {*names} & {*revisions._get_options(model).fields}:
        text = "django-reversion neither saves nor restores the fields that are in Cloakroom."
        yield _error(text, f"Register the model with exclude={names}.", model, "cloakroom.E003")
    for field in model._meta.concrete_fields:  # the slugs of django-extensions and django-autoslug
        source = getattr(field, "_populate_from", None) or getattr(field, "populate_from", None)
        if any(one in names for one in (source if isinstance(source, list | tuple) else [source])):
            text = f"{field.name} copies a personal value into the table, where no erasure reaches it."
            yield _error(text, "Populate it from another field.", model, "cloakroom.W010")
    auditlog: Any = apps.is_installed("auditlog") and import_module("auditlog.registry").auditlog
    if auditlog and auditlog.contains(model):
        chosen = auditlog.get_model_fields(model)
        if logged := [
            n for n in names if n in (chosen["include_fields"] or names) and n not in chosen["exclude_fields"]
        ]:
            text = f"django-auditlog copies {logged} into its table, where no erasure reaches them."
            yield _error(text, f"Register the model with exclude_fields={names}.", model, "cloakroom.W009")
    if apps.is_installed("allauth.account") and model._meta.label_lower == settings.AUTH_USER_MODEL.lower():
        text = "allauth keeps addresses in the table account_emailaddress, and profiles in socialaccount_socialaccount."
        hint = "Erase a user only with delete(), because an erasure in Cloakroom does not reach these tables."
        yield _error(text, hint, model, "cloakroom.W004")
        if getattr(settings, "ACCOUNT_USER_MODEL_USERNAME_FIELD", "username") in names:
            text = "allauth cannot make up a username that is in Cloakroom."
            yield checks.Warning(text, "Ask for one at each sign-up, or keep it in the table.", model, "cloakroom.W005")
