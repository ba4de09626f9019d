"""Runs one file of a release's tests, and prints the results as TAP: python_tests.py all|public FILE.

With "public", a test is left out if it uses a private name of the client. If the file's helpers do, all its tests are.
"""

import ast
import re
import sys
import unittest
from pathlib import Path
from types import ModuleType

PRIVATE_MEMBER = r"(?<!\bos)(?<!\bself)\._[a-z]"


def is_test(node: ast.stmt) -> bool:
    return isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)) and node.name.startswith("test")


def remove_private_imports(module: ast.Module) -> list[str]:
    """Return the names that the removed imports defined."""
    names = []
    for node in list(module.body):
        if isinstance(node, ast.ImportFrom) and (node.module or "").startswith("cloakroom"):
            private = [alias for alias in node.names if "._" in f"{node.module}.{alias.name}"]
            names += [alias.asname or alias.name for alias in private]
            node.names = [alias for alias in node.names if alias not in private]
            if not node.names:
                module.body.remove(node)
    return names


def remove_private_tests(module: ast.Module) -> list[str]:
    """Return the names of the removed tests."""
    patterns = [PRIVATE_MEMBER, *(rf"\b{name}\b" for name in remove_private_imports(module))]

    def is_private(node: ast.stmt) -> bool:
        is_import = isinstance(node, (ast.Import, ast.ImportFrom))
        return not is_import and re.search("|".join(patterns), ast.unparse(node)) is not None

    classes = [node for node in module.body if isinstance(node, ast.ClassDef)]
    tests = [node for group in classes for node in group.body if is_test(node)]
    removed = [test for test in tests if is_private(test)]
    for group in classes:
        group.body = [node for node in group.body if node not in removed] or [ast.Pass()]
    if any(is_private(node) for node in module.body):
        module.body = []
        removed = tests
    return [test.name for test in removed]


class Result(unittest.TestResult):
    def __init__(self) -> None:
        super().__init__()
        self.passed: list[unittest.TestCase] = []

    def addSuccess(self, test: unittest.TestCase) -> None:  # noqa: N802
        self.passed.append(test)


def name_of(test: unittest.TestCase) -> str:
    """Return the name without the module, and without the arguments of a subtest."""
    return getattr(test, "test_case", test).id().split(".", 1)[-1]


def main(which: str, path: Path) -> int:
    source = ast.parse(path.read_text(), path)
    left_out = remove_private_tests(source) if which == "public" else []
    module = sys.modules[path.stem] = ModuleType(path.stem)
    module.__file__ = str(path.resolve())
    sys.path.insert(0, str(path.resolve().parent))
    exec(compile(ast.fix_missing_locations(source), path, "exec"), module.__dict__)
    result = Result()
    unittest.defaultTestLoader.loadTestsFromModule(module).run(result)

    failed = {name_of(test): trace for test, trace in result.failures + result.errors}
    lines = [("ok", name_of(test)) for test in result.passed]
    lines += [("ok", f"{name_of(test)} # SKIP {reason}") for test, reason in result.skipped]
    lines += [("ok", f"{name} # SKIP left out") for name in left_out]
    lines += [("not ok", f"{name}\n{trace}") for name, trace in failed.items()]
    for number, (verdict, text) in enumerate(lines, 1):
        print(verdict, number, "-", text)
    return 0 if result.wasSuccessful() else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], Path(sys.argv[2])))
