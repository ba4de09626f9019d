"""A real node with a whole grant and several narrow ones."""

import os
import re
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path
from unittest import mock

from django.test import override_settings

from cloakroom import CloakroomError
from cloakroom.django._connection import TEST_NODE, _refused

from .helpers import both_databases, customer

GRANTS = {
    "whole": "--all-fields",
    "narrow": "--field username,first_name,email,phone,birth_date,address",
    "support": "--all-fields",  # its purpose does not cover email
    "billing": "--all-fields",  # its purpose does not cover last_name
    "names": "--field display_name",
    "masked": "--all-fields --form masked",
}
LONG_NAMES = [f"a_field_with_a_long_name_{n}" for n in range(12)]


class Grants:
    """Runs each test under the whole grant, with the superuser Ada Voss."""

    databases = frozenset(["default", "archive"])

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.folder = folder = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        schema = Path("schema.yaml").read_text()
        schema = schema.replace("[shop]", "[shop, support, billing]")
        schema = schema.replace("email, purposes: [shop, support,", "email, purposes: [shop,")
        schema = re.sub("(last_name,.*), billing]", r"\1]", schema)
        for name in "display_name", *LONG_NAMES:
            schema += f"  - {{ name: {name}, type: text, purposes: [shop, support], max_retention: 1y }}\n"
        (folder / "schema.yaml").write_text(schema.replace("unique: true,", ""))
        cls.enterClassContext(mock.patch.dict(os.environ))
        del os.environ[TEST_NODE]
        dev = f"cloakroom dev --ui --watch-stdin --listen 127.0.0.1:0 --schema schema.yaml --control {folder}/dev"
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.DEVNULL}
        node = cls.enterClassContext(subprocess.Popen(dev.split(), cwd=folder, text=True, **pipes))
        cls.address, token, operator = (node.stdout.readline().split()[1] for _ in range(3))
        cls.operator = operator
        cls.token = token
        for name, flags in GRANTS.items():
            create = f"principals create {name} {flags} --change-budget none --erase-budget none --out {name}"
            create += " --purpose shop,support,billing --action deposit,update,read,resolve,search,erase,schema-read"
            cls.operate(create)

    @classmethod
    def operate(cls, command: str) -> str:
        """Run an operator's command, and return its output."""
        args = f"cloakroom {command} --addr {cls.operator} --token-file -".split()
        return subprocess.run(args, cwd=cls.folder, input=cls.token, text=True, check=True, capture_output=True).stdout

    @contextmanager
    def grant(self, name):
        purpose = name if name in ("support", "billing") else "shop"
        options = {"addresses": self.address, "token_file": self.folder / name, "purpose": purpose}
        options["database"] = both_databases()
        with override_settings(CLOAKROOM=options), mock.patch.dict(_refused):
            yield

    def setUp(self):
        self.enterContext(self.grant("whole"))
        super().setUp()
        self.ada = customer("ada", "Voss", "Ada", is_staff=True, is_superuser=True)

    def refused(self):
        return self.assertRaisesRegex(CloakroomError, "last_name|masked")
