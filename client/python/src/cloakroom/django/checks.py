"""System checks for the settings, and for the packages that keep their own copy of a model's values."""

from collections.abc import Iterator
from importlib import import_module
from typing import Any

from django.apps import apps
from django.conf import settings
from django.core import checks
from django.db import DEFAULT_DB_ALIAS

from ._connection import database_names, real_databases
from .fields import personal_fields
from .models import PersonModel


@checks.register(checks.Tags.models)
def check_project(**_: Any) -> list[checks.CheckMessage]:
    found = [message for model in apps.get_models() if personal_fields(model) for message in _check_model(model)]
    if "addresses" in getattr(settings, "CLOAKROOM", {}) and not real_databases():
        hint = f'If this is the real database, add "database": "{database_names(DEFAULT_DB_ALIAS)[0]}" to CLOAKROOM.'
        found.append(checks.Warning("A copy of the database could change the real people.", hint, id="cloakroom.W001"))
    return found


def _check_model(model: Any) -> Iterator[checks.CheckMessage]:
    names = [field.name for field in personal_fields(model)]
    if not issubclass(model, PersonModel):
        hint = f"With django-simple-history, write HistoricalRecords(excluded_fields={names})."
        yield checks.Error("This model has copied fields that are in Cloakroom.", hint, model, "cloakroom.E002")
        return
    if tracked := [name for name in names if hasattr(vars(model).get(name), "tracker_attname")]:
        text = f"A FieldTracker reads {tracked} with a request for each row, and keeps them in pickles and caches."
        yield checks.Warning(text, "Name only other fields in its `fields`.", model, "cloakroom.W006")
    revisions: Any = apps.is_installed("reversion") and import_module("reversion.revisions")
    if revisions and revisions.is_registered(model) and {*names} & {*revisions._get_options(model).fields}:
        level = checks.ERROR if real_databases() else checks.WARNING  # a project for 0.4.0 must still start
        text = "django-reversion neither saves nor restores the fields that are in Cloakroom."
        yield checks.CheckMessage(level, text, f"Register the model with exclude={names}.", model, "cloakroom.E003")
    if apps.is_installed("allauth.account") and model._meta.label_lower == settings.AUTH_USER_MODEL.lower():
        text = "allauth keeps addresses in the table account_emailaddress, and profiles in socialaccount_socialaccount."
        hint = (
            "Deleting the user deletes them, but an erasure in Cloakroom does not. Silence this check to accept that."
        )
        yield checks.Warning(text, hint, model, "cloakroom.W004")
        if getattr(settings, "ACCOUNT_USER_MODEL_USERNAME_FIELD", "username") in names:
            text = "allauth cannot make up a username that is in Cloakroom."
            yield checks.Warning(text, "Ask for one at each sign-up, or keep it in the table.", model, "cloakroom.W005")
