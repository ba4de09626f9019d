"""The customers' accounts. The views of any framework can call these functions."""

import logging
from os import environ
from sqlite3 import Row

from cloakroom import Cloakroom, CloakroomError, Fields

from db import hash_password, matches, sql

Form = dict[str, str]

# The fields of schema.yaml that the forms ask for.
FIELDS = ["display_name", "email"]
REQUIRED = ["display_name", "email", "password"]

INSERT = """INSERT INTO users (pseudonym, password_hash) VALUES (?, ?)
    ON CONFLICT (pseudonym) DO UPDATE SET id = id RETURNING *"""

cloakroom = Cloakroom(environ["CLOAKROOM_ADDR"], environ["CLOAKROOM_TOKEN"], purpose="display")


def fields_of(form: Form, names: list[str] = FIELDS) -> Fields:
    """An empty input erases an optional field, and the node refuses it for a required one."""
    return {name: form.get(name) or ("" if name in REQUIRED else None) for name in names}


def sign_up(fields: Fields, password: str, key: str) -> Row | None:
    """Create an account. A form that is sent again finds its row, so the password is checked."""
    try:
        rows = cloakroom.sign_up(fields, key, lambda pseudonym: sql(INSERT, pseudonym, hash_password(password)))
    except CloakroomError as error:
        if error.code == "value-taken" and error.pseudonym:  # another form has taken the address at the same moment
            cloakroom.schedule_erasure(error.pseudonym)
            sql("DELETE FROM users WHERE pseudonym = ?", error.pseudonym)
        raise
    return check_password(rows, password)


def claim_recent() -> None:
    """Complete the sign-ups that a crash has interrupted after their commit."""
    rows = sql("SELECT pseudonym FROM users WHERE created > datetime('now', '-30 days')")
    result = cloakroom.claim_all(row["pseudonym"] for row in rows)
    lost = [id for id in result.missing if not has_left(id)]
    if failed := lost + result.value_taken + result.unavailable:
        logging.warning("Some recent users were not claimed: %s", failed)


def has_left(id: str) -> bool:
    """A claim also misses a deleted account, which is no loss."""
    try:
        return cloakroom.erasure_status(id)["state"] in ("scheduled", "erased")
    except CloakroomError:  # such as "not-found" for somebody who has expired
        return False


def log_in(email: str, password: str) -> Row | None:
    pseudonym = cloakroom.find_by_email(email, purpose="login")
    return check_password(sql("SELECT * FROM users WHERE pseudonym = ?", pseudonym), password)


def check_password(rows: list[Row], password: str) -> Row | None:
    return rows[0] if rows and matches(password, rows[0]["password_hash"]) else None


def customers(viewer: Row, text: str) -> list[str]:
    """Return the names of the newest customers, or of those whose name contains the text."""
    reader = cloakroom.as_actor(f"user-{viewer['id']}")
    if text:
        hits = reader.search("display_name", contains=text, fields=["display_name"], limit=50)
        found = [id for id in hits.ids if sql("SELECT 1 FROM users WHERE pseudonym = ?", id)]
        return [hits.subjects[id]["display_name"] for id in found]
    ids = [row["pseudonym"] for row in sql("SELECT pseudonym FROM users ORDER BY id DESC LIMIT 50")]
    names = reader.names(ids)
    return [names[id] for id in ids]


def profile(user: Row) -> Form | None:
    """Return the version and the fields that the shop may read, or None if the customer is restricted or has left."""
    id = user["pseudonym"]
    # The version is read first, so that it is never newer than the values. An old one would make the next edit fail.
    person = cloakroom.get(id)
    # With these options, the read fails instead of giving masked, old or no values.
    read = cloakroom.resolve([id], FIELDS, form="plain", linearizable=True)
    if not person or id not in read.subjects:
        return None
    empty = {name: "" for name in FIELDS if name not in read.withheld and "*" not in read.withheld}
    return {**empty, **read.subjects[id], "version": person.version}


def edit(user: Row, me: Form, form: Form) -> None:
    """Save the fields that differ from the current profile. Fail if the form's version is out of date."""
    if changed := [name for name in FIELDS if name in form and form[name] != me.get(name, "")]:
        cloakroom.update(user["pseudonym"], fields_of(form, changed), version=form.get("version"))


def delete_account(user: Row) -> None:
    """Keep the row, so that the customer can log in again if the erasure is cancelled."""
    cloakroom.schedule_erasure(user["pseudonym"])
