from django.contrib.auth import SESSION_KEY, authenticate, login
from django.db import transaction
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.debug import sensitive_post_parameters, sensitive_variables
from django.views.decorators.http import require_POST

from . import pages
from .forms import SignUpForm, profile_form
from .models import ClosedAccount, Customer

STALE = "Nothing was saved, because your account has changed. These are its current values."


@sensitive_variables()
def home(request: HttpRequest) -> HttpResponse:
    return pages.account(request) if pages.has_account(request) else pages.welcome(request)


@sensitive_variables()
@sensitive_post_parameters()
@require_POST
def search(request: HttpRequest) -> HttpResponse:
    """With GET, the name would be in the URL, and so in logs and the browser's history, which no erasure reaches."""
    return home(request)


@sensitive_variables()
@sensitive_post_parameters()
@require_POST
def sign_up(request: HttpRequest) -> HttpResponse:
    form = SignUpForm(request.POST)
    if not form.is_valid():
        return pages.welcome(request, 400)
    form.instance.set_password(form.cleaned_data["password"])
    login(request, form.save())
    return redirect("/")


@sensitive_variables()
@sensitive_post_parameters()
@require_POST
def log_in(request: HttpRequest) -> HttpResponse:
    email, password = request.POST.get("email", "").strip(), request.POST.get("password", "")
    customer = authenticate(request, email=email, password=password) or ClosedAccount.reopen(email, password)
    if not customer:
        return pages.refuse(request, 401, "Wrong address or password.")
    login(request, customer)  # it changes the CSRF token, so the forms of an old tab cannot act on this customer
    return redirect("/")


@sensitive_variables()
@sensitive_post_parameters()
@require_POST
def edit(request: HttpRequest) -> HttpResponse:
    if not request.user.is_authenticated:
        return pages.refuse(request, 401, "Please log in.")
    with transaction.atomic():  # the lock makes a second tab wait between the comparison and the commit
        form = profile_form(Customer.objects.select_for_update().get(pk=request.user.pk), request.POST)
        if not pages.has_account(request):
            return pages.refuse(request, 409, "This account cannot be changed.")
        if form.has_changed() and request.POST.get("version") != form.version():
            return pages.account(request, 409, STALE)
        if not form.is_valid():
            return pages.account(request, 400, typed=True)
        form.instance.save(update_fields=form.changed_data)
    return redirect("/")


@require_POST
def delete_account(request: HttpRequest) -> HttpResponse:
    if request.user.is_authenticated:
        request.user.close()
    elif SESSION_KEY not in request.session and "deleted" not in request.session:
        return pages.refuse(request, 401, "Please log in.")
    # Unlike logout(), this keeps the cookie, so that the second click of a double click is confirmed too.
    request.session.clear()
    request.session["deleted"] = True
    return render(request, "deleted.html")
