"""A Django app that keeps some fields of a model in Cloakroom. docs/start/django.md is the guide."""

from ._actor import as_actor
from ._connection import client

__all__ = ["as_actor", "client"]
