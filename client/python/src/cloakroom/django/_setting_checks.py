"""System checks for the setting CLOAKROOM and the middleware."""

import os
from collections.abc import Iterator
from typing import Any

from django.apps import apps
from django.conf import settings
from django.contrib.auth import get_user_model
from django.core import checks
from django.core.exceptions import ImproperlyConfigured
from django.db import DEFAULT_DB_ALIAS, models
from django.utils.module_loading import import_string

from .. import CloakroomError
from ._connection import TEST_NODE, ask_for_database, client_options, connect, look_up_token, real_databases
from .middleware import ActorMiddleware

_MIDDLEWARE = "cloakroom.django.middleware.ActorMiddleware"


@checks.register(checks.Tags.models)
def check_settings(**_: Any) -> list[checks.CheckMessage]:
    if not hasattr(settings, "CLOAKROOM"):
        return []
    try:
        options = client_options()
    except ImproperlyConfigured as error:
        return [checks.Error(str(error), id="cloakroom.E012"), *_check_database()]
    if _has_middleware():
        return [*_check_database(), *_check_user_key()]
    return [*_check_database(), *_check_actor(options)]


def _check_database() -> Iterator[checks.CheckMessage]:
    has_node = "addresses" in settings.CLOAKROOM and TEST_NODE not in os.environ
    if has_node and not real_databases():
        yield checks.Error(ask_for_database(DEFAULT_DB_ALIAS), id="cloakroom.E001")


def _has_middleware() -> bool:
    entries = [import_string(path) for path in settings.MIDDLEWARE]
    return any(isinstance(entry, type) and issubclass(entry, ActorMiddleware) for entry in entries)


def _check_user_key() -> Iterator[checks.CheckMessage]:
    if not apps.is_installed("django.contrib.auth"):
        return
    user: Any = get_user_model()
    key = user._meta.pk
    is_login = key.name == user.USERNAME_FIELD and isinstance(key, models.CharField | models.TextField)
    if is_login or isinstance(key, models.EmailField):
        text = f"The actor is the user's primary key, and {key} looks like a name or an address."
        hint = (
            "Give the user a number or a UUID as primary key. If it is neither, add this id to SILENCED_SYSTEM_CHECKS."
        )
        yield checks.Error(text, hint, id="cloakroom.E013")


def _check_actor(options: dict[str, Any]) -> Iterator[checks.CheckMessage]:
    """Every command runs this, also where no node or token exists, so a failure is silent."""
    if options.get("actor") or TEST_NODE in os.environ:
        return
    try:
        with connect(retries=0, cache=False) as node:
            grant = look_up_token(node)
    except (CloakroomError, ImproperlyConfigured, OSError, TypeError, ValueError):
        return
    if grant and grant.requires_actor:
        text = f"The token of {grant.principal} requires an actor, so the reads and writes of a request get 403."
        yield checks.Warning(text, f'Put "{_MIDDLEWARE}" first in MIDDLEWARE.', id="cloakroom.W014")
