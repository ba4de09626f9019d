"""Shows a message in place of an admin's page that the budget refuses."""

import functools
from collections.abc import Callable
from typing import Any

from django.contrib import messages
from django.contrib.messages.storage.base import Message
from django.db import connections
from django.http import JsonResponse
from django.template.response import SimpleTemplateResponse, TemplateResponse
from django.utils.cache import add_never_cache_headers

from .. import CloakroomError

_View = Callable[..., Any]


def explain_refusals(site: Any) -> None:
    """Wrap all views of a site, because any page can read a name, if only for its greeting."""
    if getattr(site, "_cloakroom_explains_refusals", False):
        return
    admin_view = _late_bound(site, "admin_view")
    get_urls = _late_bound(site, "get_urls")

    def wrap(view: _View, *args: Any, **kwargs: Any) -> _View:
        return admin_view(_explaining(site, view), *args, **kwargs)

    def wrap_login() -> Any:
        patterns = get_urls()
        for pattern in patterns:
            if getattr(pattern, "name", None) == "login":  # the only view that `admin_view` does not get
                pattern.callback = _explaining(site, pattern.callback)
        return patterns

    site.admin_view = wrap
    site.get_urls = wrap_login
    site._cloakroom_explains_refusals = True


def _late_bound(site: Any, name: str) -> Callable[..., Any]:
    """Return a method that follows later changes of the site's class, which is how packages add a second factor."""
    method = getattr(site, name)
    is_of_class = getattr(method, "__func__", None) is getattr(site.__class__, name)
    if not is_of_class:  # the project has set it on the instance
        return method
    owner = method.__self__  # `site` can be a lazy proxy
    return lambda *args, **kwargs: getattr(type(owner), name)(owner, *args, **kwargs)


def is_autocomplete(request: Any) -> bool:
    match = getattr(request, "resolver_match", None)
    return match is not None and match.url_name == "autocomplete"


def _explaining(site: Any, view: _View) -> _View:
    @functools.wraps(view)
    def explained(request: Any, *args: Any, **kwargs: Any) -> Any:
        try:
            response = view(request, *args, **kwargs)
        except CloakroomError as error:
            if error.code != "budget":
                raise
            _roll_back_request(request)
            return _refusal(site, request, error)
        if isinstance(response, SimpleTemplateResponse):
            _explain_in_render(site, request, response)
        return response

    return explained


def _explain_in_render(site: Any, request: Any, response: Any) -> None:
    """A template reads most names, and Django renders it only after the view and the middleware."""

    def render() -> Any:
        del response.render  # the class's own method applies again
        try:
            return response.render()
        except CloakroomError as error:
            if error.code != "budget":
                raise
            return _refusal(site, request, error).render()

    response.render = render


def _roll_back_request(request: Any) -> None:
    """Do what ATOMIC_REQUESTS would have done for the exception."""
    view = request.resolver_match and request.resolver_match.func
    exempt = getattr(view, "_non_atomic_requests", ())
    for connection in connections.all(initialized_only=True):
        is_atomic = connection.settings_dict["ATOMIC_REQUESTS"] and connection.alias not in exempt
        if is_atomic and connection.in_atomic_block:
            connection.set_rollback(True)


def _refusal(site: Any, request: Any, error: CloakroomError) -> Any:
    text = f"This site's budget in Cloakroom is used up. Try again later, or ask an operator to raise it. ({error})"
    if is_autocomplete(request):  # the select box shows no text of a failed request
        return JsonResponse({"results": [{"id": "", "text": text, "disabled": True}], "pagination": {"more": False}})
    context = {  # without `has_permission`, the page has no greeting, and so reads no name
        "title": "The budget is used up",
        "site_title": site.site_title,
        "site_header": site.site_header,
        "messages": [Message(messages.ERROR, text)],
    }
    request.current_app = site.name
    response = TemplateResponse(request, "admin/base_site.html", context, status=429)
    add_never_cache_headers(response)
    return response
