"""The shop's HTML."""

import secrets
from html import escape
from typing import NamedTuple

from shop import FIELDS, REQUIRED, Form

LABELS = {"display_name": "Name", "email": "E-mail address"}


class Failure(NamedTuple):
    """A request that has failed: its form's action, the message, and what the visitor has typed."""

    action: str
    message: str
    typed: Form


NO_FAILURE = Failure("", "", {})


def label(name: str) -> str:
    return LABELS.get(name, name.replace("_", " ").capitalize())


def field(name: str, value: object = "", kind: str = "text") -> str:
    required = "required" if name in REQUIRED else ""
    tag = f'<input name="{name}" value="{escape(str(value))}" type="{kind}" {required}>'
    return tag if kind == "hidden" else f"<label>{label(name)} {tag}</label>"


def alert(message: str) -> str:
    return f'<p role="alert">{escape(message)}</p>'


def form(failed: Failure, action: str, button: str, *inputs: str) -> str:
    error = alert(failed.message) if failed.action == action else ""
    return f'<form method="post" action="{action}">{error}{"".join(inputs)}<button>{button}</button></form>'


def page(main: str, menu: str = "") -> str:
    return f"""<!doctype html>
        <html lang="en">
        <meta name="viewport" content="width=device-width">
        <title>Shop</title>
        <link rel="stylesheet" href="/style.css">
        <link rel="icon" href="data:,">
        <header><h1><a href="/">Shop</a></h1>{menu}</header>
        <main>{main}</main>"""


def welcome(failed: Failure = NO_FAILURE) -> str:
    """Each sign-up form has a new key, so this page must not be cached."""

    def inputs(action: str, names: list[str]) -> list[str]:
        typed = failed.typed if failed.action == action else {}
        return [*(field(name, typed.get(name, "")) for name in names), field("password", kind="password")]

    # A second try completes the same sign-up.
    key = field("key", failed.typed.get("key") or secrets.token_urlsafe(), "hidden")
    return page(f"""
        <section><h2>New customer</h2>
          {form(failed, "/sign-up", "Sign up", key, *inputs("/sign-up", FIELDS))}
        </section>
        <section><h2>Returning customer</h2>
          {form(failed, "/log-in", "Log in", *inputs("/log-in", ["email"]))}
        </section>""")


def deleted() -> str:
    return page('<p role="status">You have deleted your account. Your details are erased after seven days.</p>')


def account(user_id: int, me: Form, names: list[str], search: str, failed: Failure = NO_FAILURE) -> str:
    """`me` is empty if the account cannot be read."""
    owner = field("user", user_id, "hidden")
    values = me | failed.typed if failed.action == "/edit" else me
    edit = "<p>Your details cannot be shown right now.</p>"
    if "version" in values:
        inputs = [field(name, values[name]) for name in FIELDS if name in values]
        edit = form(failed, "/edit", "Save", owner, field("version", values["version"], "hidden"), *inputs)
    main = f"""
        <section><h2>Your account</h2>
          {alert(failed.message) if failed.action == "/" else ""}{edit}
          <details {"open" if failed.action == "/delete" else ""}><summary>Delete the account</summary>
            <p>Do you want to delete your account? Your details are erased after seven days.</p>
            {form(failed, "/delete", "Yes, delete it", owner)}
          </details>
        </section>
        <section><h2>Customers</h2>
          <form method="post" action="/search">{alert(failed.message) if failed.action == "/search" else ""}
            <label>Search by name <input name="q" value="{escape(search)}" type="search" autocomplete="off"></label>
          </form>
          {"" if names else '<p role="status">Nobody was found.</p>'}
          <ul id="customers">{"".join(f"<li>{escape(name)}</li>" for name in names)}</ul>
        </section>"""
    return page(main, form(failed, "/log-out", "Log out"))
