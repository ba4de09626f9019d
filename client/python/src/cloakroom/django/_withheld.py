"""A field that the grant or the purpose withholds raises, except in Django's validation, forms and admin."""

import functools
from collections.abc import Callable
from typing import Any

from django.forms import BaseModelForm
from django.template.defaulttags import IfNode, TemplateLiteral

from .. import CloakroomError
from ._stack import callers, frames

_VALIDATORS = "django.contrib.auth.password_validation"
_SKIPPING_MODULES = "django.contrib.admin.", "django.contrib.auth.admin", _VALIDATORS
_SKIPPING_FUNCTIONS = "clean", "clean_fields", "label_from_instance", "_make_hash_value", "_initialize_form"


class WithheldError(CloakroomError):
    """It is no AttributeError or ValueError, which `hasattr`, templates and serializers take for a missing value."""


def refusal(field: Any) -> WithheldError:
    text = (
        f"{field} cannot be read or changed, because the grant or the purpose withholds {field.cloakroom_field}. "
        "Leave the field out, or add it to the token's grant and give it the purpose in the schema."
    )
    return WithheldError("denied", text, 403)


def is_skipped() -> bool:
    """Report whether the current read only validates or shows the field, and may get an empty value.

    The stack tells, because Django also calls code that acts on what it reads, such as an admin's action.
    """
    by_application = False
    for frame in frames():
        module = frame.f_globals.get("__name__", "")
        function = frame.f_code.co_name
        if (module, function) == (_VALIDATORS, "validate_password"):
            return True
        if not module.startswith(("django.", "cloakroom.")):
            by_application = function != "__str__"
        elif not by_application and (module.startswith(_SKIPPING_MODULES) or function in _SKIPPING_FUNCTIONS):
            return True
    origins = (getattr(node, "origin", None) for node in callers("render_annotated"))
    return any(origin and origin.template_name == "admin/base.html" for origin in origins)


@functools.cache  # Django can call an app's ready() more than once
def extend_django() -> None:
    BaseModelForm.__init__ = _disabling(BaseModelForm.__init__)
    TemplateLiteral.eval = _raising(TemplateLiteral.eval)
    IfNode.render = _raising(IfNode.render)


def _disabling(initialize: Callable[..., None]) -> Any:
    """Extend every model form. `Field.formfield` would see neither the instance nor the fields that a form declares."""

    @functools.wraps(initialize)
    def _initialize_form(form: Any, *args: Any, **kwargs: Any) -> None:
        initialize(form, *args, **kwargs)
        if hasattr(form.instance, "_is_person"):
            for name in form.instance._withheld_names() & form.fields.keys() & form.initial.keys():
                form.fields[name].disabled = True
                form.fields[name].required = False
                form.initial[name] = getattr(form.instance, name)  # Django saves the initial value of a disabled field

    return _initialize_form


def _raising(method: Callable[[Any, Any], Any]) -> Any:
    """The operators of `{% if %}` turn every exception into False. So an operand keeps its error for the tag."""

    @functools.wraps(method)
    def call(node: Any, context: Any) -> Any:
        try:
            result = method(node, context)
        except WithheldError as error:
            context.render_context[WithheldError] = error
            raise
        if WithheldError in getattr(context, "render_context", ()):
            raise context.render_context[WithheldError]
        return result

    return call
