"""Runs a project's tests against a throw-away node."""

import os
from collections.abc import Generator
from contextlib import contextmanager
from typing import Any

from django.apps import apps
from django.test.runner import DiscoverRunner

from .._call import Call, encode
from ..testing import start_node
from ._connection import TEST_NODE, client
from .fields import personal_fields


@contextmanager
def use_test_node(schema: str | os.PathLike[str] = "schema.yaml") -> Generator[None]:
    """Replace the setting CLOAKROOM by a new node with this schema file.

    Tests need no reset, because a person counts only while they have a row. The people of earlier tests must not keep
    their unique values, so the node leaves those to the models' own check.
    """
    unique = {field.cloakroom_field for model in apps.get_models() for field in personal_fields(model) if field.unique}
    with start_node(schema=schema) as node:
        declared = node.client._send(Call("GET", "/v1/schema", {}, expect="fields")).body
        for field in declared["fields"]:
            if field["name"] in unique and field.pop("unique", False):
                field.setdefault("search", "exact")
        node.client._send(Call("PUT", "/v1/schema", {}, encode(**declared), expect="fields"))
        os.environ[TEST_NODE] = f"{node.address} {node.token}"
        client.cache_clear()
        try:
            yield
        finally:
            del os.environ[TEST_NODE]
            client.cache_clear()


class Runner(DiscoverRunner):
    """The setting TEST_RUNNER names this class. A subclass can name another schema file."""

    schema: str | os.PathLike[str] = "schema.yaml"

    def run_tests(self, *args: Any, **kwargs: Any) -> Any:
        with use_test_node(self.schema):
            return super().run_tests(*args, **kwargs)
