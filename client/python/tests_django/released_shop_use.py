"""Edits an account of a released example shop under some grants. test_narrow_tokens.py runs it in the shop's shell."""

import os
import re
from pathlib import Path

from django.conf import settings
from django.core.management import call_command
from django.test import Client, override_settings
from shop.models import Customer

settings.PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
call_command("migrate")
browser = Client(SERVER_NAME="localhost")
stored = {"display_name": "Nora", "email": "nora@example.org"}
assert browser.post("/sign-up", {**stored, "password": "secret"}).status_code == 302

edits = {
    "whole": {"display_name": "Nora Berg", "email": "berg@example.org"},
    "narrow": {"email": "lind@example.org"},
    "names": {"display_name": "Nora Lind"},
}
for grant in os.environ["GRANTS"].split():
    typed = edits[grant]
    token = Path(os.environ["TOKENS"], grant).read_text().strip()
    with override_settings(CLOAKROOM={**settings.CLOAKROOM, "token": token}):
        page = browser.get("/")
        assert page.status_code == 200, grant
        version = re.findall(r'name="version" value="(\w+)"', page.text)
        assert browser.post("/edit", {**typed, "version": version}).status_code == 302, grant
    stored |= typed
    row = Customer.objects.get()
    assert {"display_name": row.display_name, "email": row.email} == stored, grant

assert browser.post("/delete").status_code == 302
