import logging

from cloakroom import CloakroomError
from django.core.exceptions import BadRequest
from django.db import IntegrityError
from django.http import HttpRequest, HttpResponse
from django.utils.cache import add_never_cache_headers
from django.utils.deprecation import MiddlewareMixin

from .pages import refuse

# An error rolls the transaction back. After the commit there is none, because the write is then finished later.
NOT_DONE = {"/sign-up": "Nothing was saved. ", "/edit": "Nothing was saved. ", "/delete": "Nothing was deleted. "}


class NeverCache(MiddlewareMixin):
    """Keeps names out of caches, which no erasure reaches. The page of a refused form has names too."""

    def process_response(self, request: HttpRequest, response: HttpResponse) -> HttpResponse:
        add_never_cache_headers(response)
        return response


class ExplainErrors(MiddlewareMixin):
    """Answers the errors of Cloakroom with a message for the visitor."""

    def process_exception(self, request: HttpRequest, error: Exception) -> HttpResponse | None:
        if isinstance(error, IntegrityError) and isinstance(error, BadRequest):
            # A form sees neither the address of a restricted person nor one that is taken at the same moment.
            return refuse(request, 409, "This address has an account.")
        if not isinstance(error, CloakroomError):
            return None
        if isinstance(error, BadRequest) or error.code == "malformed":
            return refuse(request, 400, "Please type more letters." if error.too_short else "Please check the form.")
        if error.code in ("erased", "blocked", "held", "not-found"):
            return refuse(request, 409, "This account cannot be changed.")
        logging.error(error)
        return refuse(request, 503, NOT_DONE.get(request.path, "") + "Please try again in a minute.")
