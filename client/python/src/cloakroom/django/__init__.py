"""A Django app that keeps some fields of a model in Cloakroom. docs/start/django.md is the guide."""

from ._connection import client

__all__ = ["client"]
