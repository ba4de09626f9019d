import ast
import graphlib
from pathlib import Path

from django.test import SimpleTestCase

import cloakroom.django


class Imports(SimpleTestCase):
    def test_they_have_one_direction(self):
        imports = {}
        for file in Path(cloakroom.django.__file__).parent.glob("*.py"):
            lines = [n for n in ast.walk(ast.parse(file.read_text())) if isinstance(n, ast.ImportFrom) and n.level == 1]
            imports[file.stem] = {line.module or name.name for line in lines for name in line.names}
        order = list(graphlib.TopologicalSorter(imports).static_order())  # raises for a circle
        self.assertLess(order.index("_pending"), order.index("models"))
