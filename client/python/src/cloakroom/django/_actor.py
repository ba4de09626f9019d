"""On whose behalf the current request or job calls Cloakroom."""

from collections.abc import Callable, Generator
from contextlib import contextmanager
from contextvars import ContextVar
from uuid import UUID

from django.db.models import Model

from .._options import parse_actor

Source = Callable[[], str | None]
"""Returns the actor in the form of its header. A request's user can change while the request runs."""

_source: ContextVar[Source] = ContextVar("cloakroom_actor", default=lambda: None)


def current_actor() -> str | None:
    return _source.get()()


@contextmanager
def actor_from(source: Source) -> Generator[None]:
    token = _source.set(source)
    try:
        yield
    finally:
        _source.reset(token)


@contextmanager
def default_actor(name: str) -> Generator[None]:
    """Name a command of this app as the actor, unless its caller has named one. The token may require one."""
    outer = _source.get()
    with actor_from(lambda: outer() or name):
        yield


@contextmanager
def as_actor(actor: Model | str | int | UUID) -> Generator[None]:
    """Record the reads and writes of the block under this actor. A user is named by their primary key."""
    key: object = getattr(actor, "pk", actor)
    if not isinstance(key, str | int | UUID):
        raise TypeError("An actor is a saved user, a primary key, or the name of a job.")
    header = parse_actor(str(key))
    with actor_from(lambda: header):
        yield
