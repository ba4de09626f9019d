"""What an application notices of a field that the grant or the purpose withholds."""

import functools
from collections.abc import Sequence
from typing import Any
from uuid import UUID

from django.conf import settings
from django.forms import BaseModelForm

from .. import Cloakroom, CloakroomError
from ._connection import client
from ._pending import log


def setting() -> object:
    return getattr(settings, "CLOAKROOM", {}).get("raise_on_withheld")


def refuses_reads() -> bool:
    """Report whether the application wants an error in place of an empty value."""
    return bool(setting()) and setting() != "write"


def warn(name: str) -> None:
    _warn_once(client(), name)


@functools.lru_cache(maxsize=1024)
def _warn_once(_client: Cloakroom, name: str) -> None:
    log.warning(
        "cloakroom: the grant or the purpose withholds %s, so it reads as empty although it may have a value. "
        "save() ignores an empty value for it",
        name,
    )


def check_may_replace(model: Any, names: Sequence[str]) -> None:
    """Refuse values for these attributes, which were read as empty, if the application wants that."""
    if names and setting():
        raise CloakroomError(
            "denied",
            f"{model._meta.label}.{names[0]} was read as empty because the grant or the purpose withholds it, "
            "so saving a value could replace the stored one. Leave the field unchanged",
            403,
        )


def warn_of_replacement(model: Any, name: str, person: UUID) -> None:
    log.warning(
        "cloakroom: %s.%s was read as empty because the grant or the purpose withholds it, and the value that was "
        'then saved replaces any that %s had. Set CLOAKROOM["raise_on_withheld"] = "write" to refuse such a save',
        model._meta.label,
        name,
        person,
    )


@functools.cache  # Django can call an app's ready() more than once
def disable_in_forms() -> None:
    """Extend every model form. `Field.formfield` would see neither the instance nor the fields that a form declares."""
    original = BaseModelForm.__init__

    @functools.wraps(original)
    def initialize(form: Any, *args: Any, **kwargs: Any) -> None:
        original(form, *args, **kwargs)
        if hasattr(form.instance, "_is_person"):
            _disable(form)

    BaseModelForm.__init__ = initialize


def _disable(form: Any) -> None:
    for name in form.instance._still_withheld() & form.fields.keys() & form.initial.keys():
        form.fields[name].disabled = True
        form.fields[name].required = False
        form.initial[name] = getattr(form.instance, name)  # Django saves the initial value of a disabled field
