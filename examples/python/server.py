"""The shop's routes, on the standard library's development server."""

import logging
import re
import secrets
import threading
import time
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from os import environ
from pathlib import Path
from sqlite3 import Row
from urllib.parse import parse_qsl

from cloakroom import CloakroomError

import pages
import shop

MAX_FORM = 100_000  # bytes
STALE = "Nothing was saved, because your account has changed. These are its current values."
NOT_DONE = {"/sign-up": "Nothing was saved.", "/edit": "Nothing was saved.", "/delete": "Nothing was deleted."}

sessions: dict[str, Row] = {}
deleted: dict[str, str] = {}  # from a session to the id of the user who has deleted their account in it


class RefusedError(Exception):
    """Its arguments are a status and a message for the visitor."""


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.respond(self.path.partition("?")[0], "")

    def do_POST(self) -> None:
        size = self.headers.get("Content-Length", "0")
        if self.headers.get("Sec-Fetch-Site") in ("cross-site", "same-site"):
            self.send(403, pages.page(pages.alert("The form comes from another site.")))
        elif size.isdecimal() and int(size) <= MAX_FORM:
            self.respond(self.path, self.rfile.read(int(size)).decode(errors="replace"))
        else:
            self.send(413, pages.page(pages.alert("The form is too large.")))

    def respond(self, path: str, body: str) -> None:
        cookie = re.search(r"(?:^|; )session=([\w-]+)", self.headers.get("Cookie", ""))
        session = cookie[1] if cookie else ""
        inputs = parse_qsl(body, keep_blank_values=True)
        form = {name: text if name == "password" else text.strip() for name, text in inputs}
        try:
            self.route(f"{self.command} {path}", form, session)
        except Exception as error:
            status, message = explain(path, error)
            typed = {} if message == STALE else form
            self.send(status, error_page(sessions.get(session), status, pages.Failure(path, message, typed)))

    def route(self, request: str, form: shop.Form, session: str) -> None:
        user, password, key = sessions.get(session), form.get("password", ""), form.get("key", "")
        match request:
            case "GET /style.css":
                self.send(200, Path(__file__).with_name("style.css").read_text(), kind="text/css")
            # With GET, a searched name would be in the URL, and so in access logs and the browser's history.
            case "GET /" | "POST /search" if user and (me := shop.profile(user)):
                search = form.get("q", "")
                self.send(200, pages.account(user["id"], me, shop.customers(user, search), search))
            case "GET /" | "POST /search":
                self.send(200, pages.welcome())
            case "POST /sign-up" if password and len(key) >= 16:
                self.start_session(shop.sign_up(shop.fields_of(form), password, key))
            case "POST /sign-up":
                raise RefusedError(400, "Please fill in the form.")
            case "POST /log-in":
                self.start_session(shop.log_in(form.get("email", ""), password))
            case "POST /log-out":
                sessions.pop(session, None)
                self.redirect()
            case "POST /edit" | "POST /delete" if user and form.get("user") != str(user["id"]):  # an old tab
                self.send(409, pages.page(pages.alert("Nothing was changed, because somebody else is logged in now.")))
            case "POST /edit" if user:
                if not (me := shop.profile(user)):
                    raise RefusedError(409, "This account cannot be changed.")
                shop.edit(user, me, form)
                self.redirect()
            case "POST /delete" if user:
                shop.delete_account(user)
                deleted[session] = form["user"]
                sessions.pop(session, None)
                self.send(200, pages.deleted())
            case "POST /delete" if deleted.get(session) == form.get("user", ""):  # a double click
                self.send(200, pages.deleted())
            case "POST /edit" | "POST /delete":
                raise RefusedError(401, "Please log in.")
            case _:
                self.send(404, pages.page(pages.alert("There is no such page.")))

    def start_session(self, user: Row | None) -> None:
        if user:
            session = secrets.token_urlsafe()
            sessions[session] = user
            self.redirect(("Set-Cookie", f"session={session}; HttpOnly; SameSite=Lax"))
        else:
            raise RefusedError(401, "Wrong address or password.")

    def redirect(self, *headers: tuple[str, str]) -> None:
        self.send(303, "", ("Location", "/"), *headers)

    def send(self, status: int, body: str, *headers: tuple[str, str], kind: str = "text/html") -> None:
        self.send_response(status)
        for header in ("Content-Type", f"{kind}; charset=utf-8"), ("Cache-Control", "no-store"), *headers:
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(body.encode())


def error_page(user: Row | None, status: int, failed: pages.Failure) -> str:
    """Show the form again with the message, or only the message if the visitor has no account."""
    if failed.action in ("/sign-up", "/log-in"):
        return pages.welcome(failed)
    me: shop.Form | None = {}
    if user and status != 503:
        with suppress(CloakroomError):
            me = shop.profile(user)
    if user and me is not None:
        with suppress(Exception):  # the list needs no node, because it falls back to labels
            return pages.account(user["id"], me, shop.customers(user, ""), failed.typed.get("q", ""), failed)
    return pages.page(pages.alert(failed.message))


def explain(action: str, error: Exception) -> tuple[int, str]:
    match error:
        case RefusedError(args=(status, message)):
            return status, message
        case CloakroomError(too_short=True):
            return 400, "Please type more letters."
        case CloakroomError(code="schema", faults=[{"field": name}, *_]):
            return 400, f"Please check “{pages.label(name)}”."
        case CloakroomError(code="schema" | "malformed"):
            return 400, "Please check the form."
        case CloakroomError(code="version"):
            return 409, STALE
        case CloakroomError(code="value-taken"):
            return 409, "This address has an account."
        case CloakroomError(code="erased" | "blocked" | "held"):
            return 409, "This account cannot be changed."
        case _:
            logging.error(error, exc_info=not isinstance(error, CloakroomError))
            return 503, outage_message(action, error)


def outage_message(action: str, error: Exception) -> str:
    if action not in NOT_DONE:
        return "Please try again in a minute."
    # The error of a sign-up has a pseudonym if the row is committed already.
    if isinstance(error, CloakroomError) and not error.outcome_unknown and not error.pseudonym:
        return f"{NOT_DONE[action]} Please try again in a minute."
    return "We cannot tell whether that has worked. Please try again in a minute."


def claim_daily() -> None:
    while True:
        try:
            shop.claim_recent()
        except CloakroomError as error:
            logging.error(error)
        time.sleep(86_400)


if __name__ == "__main__":
    threading.Thread(target=claim_daily, daemon=True).start()
    server = ThreadingHTTPServer(("127.0.0.1", int(environ["PORT"])), Handler)
    print(f"The shop is at http://127.0.0.1:{server.server_port}", flush=True)
    server.serve_forever()
