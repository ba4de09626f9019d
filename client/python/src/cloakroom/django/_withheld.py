"""What an application notices of a field that the grant or the purpose withholds."""

import functools
from typing import Any

from django.conf import settings
from django.forms import BaseModelForm

from .. import Cloakroom
from ._connection import client
from ._pending import log


def raises() -> bool:
    """Report whether the application wants an error in place of an empty value."""
    return bool(getattr(settings, "CLOAKROOM", {}).get("raise_on_withheld"))


def warn(name: str) -> None:
    _warn_once(client(), name)


@functools.lru_cache(maxsize=1024)
def _warn_once(_client: Cloakroom, name: str) -> None:
    log.warning("cloakroom: the grant or the purpose withholds %s, so it reads as empty and cannot be cleared", name)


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
