from contextlib import suppress

from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.views.decorators.debug import sensitive_variables

from .forms import ProfileForm, SignUpForm, profile_form, typed_form
from .models import Customer


def has_account(request: HttpRequest) -> bool:
    """The fields of somebody who is restricted or erased are empty."""
    return request.user.is_authenticated and any(request.user.profile().values())


@sensitive_variables()
def welcome(request: HttpRequest, status: int = 200, error: str = "") -> HttpResponse:
    typed = request.POST if request.path == "/sign-up" else None
    if typed and status == 503:  # a bound form would ask the node whether the address is taken
        form = SignUpForm(initial=typed.dict(), label_suffix="")
    else:
        form = SignUpForm(typed, label_suffix="")
    return render(request, "welcome.html", {"request": request, "form": form, "error": error}, status=status)


@sensitive_variables()
def account(request: HttpRequest, status: int = 200, error: str = "", typed: bool = False) -> HttpResponse:
    """With `typed`, the form keeps what the customer has sent, including its version."""
    form = profile_form(request.user, request.POST if typed else None)
    version = request.POST.get("version") if typed else form.version()
    return render_account(request, status, error, form, version)


@sensitive_variables()
def account_in_outage(request: HttpRequest, error: str) -> HttpResponse:
    """This page needs no node: the form has only what was typed, and the list falls back to labels."""
    form = typed_form(request.POST) if request.path == "/edit" else None
    return render_account(request, 503, error, form, request.POST.get("version"))


@sensitive_variables()
def render_account(
    request: HttpRequest, status: int, error: str, form: ProfileForm | None, version: str | None
) -> HttpResponse:
    customers = Customer.objects.order_by("-pk")
    search = request.POST.get("q", "").strip()
    if search and not error:
        customers = customers.filter(display_name__icontains=search)
    context = {"form": form, "version": version, "search": search, "customers": customers[:50], "error": error}
    return render(request, "account.html", {"request": request, **context}, status=status)


def refuse(request: HttpRequest, status: int, error: str) -> HttpResponse:
    """Show the form again with the message, or only the message if the form cannot be shown."""
    with suppress(Exception):
        if request.path in ("/sign-up", "/log-in"):
            return welcome(request, status, error)
        if status == 503 and request.user.is_authenticated:
            return account_in_outage(request, error)
        if has_account(request):
            return account(request, status, error, typed=request.path == "/edit")
    return render(request, "page.html", {"error": error}, status=status)
