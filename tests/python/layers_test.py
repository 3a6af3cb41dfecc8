"""Tests the structure of the Python package, by reading its sources."""

import ast
import importlib.util
import pathlib
import re
import unittest

PACKAGE = pathlib.Path(__file__).parents[2] / "python/grapevine"
# Each imports only from those before it. The package's __init__ imports on demand, and all may import it.
LAYERS = ["_types", "_compat", "_sidecar", "_checks", "_optimizers", "_weights", "_data", "_standalone", "_job",
          "_trainers", "lightning", "transformers", "_cli", "__main__"]
SOURCES = {path.relative_to(PACKAGE): ast.parse(path.read_text()) for path in PACKAGE.rglob("*.py")}


def imported(path, tree):
    """The layers that a module imports, also in functions, by name and for type checkers."""
    package = ".".join(["grapevine", *path.parts[:-1]])
    names = []
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            names += [each.name for each in node.names]
        elif isinstance(node, ast.ImportFrom):
            module = importlib.util.resolve_name("." * node.level + (node.module or ""), package)
            names += [f"{module}.{each.name}" for each in node.names]
        elif isinstance(node, ast.Call) and ast.unparse(node.func).endswith("import_module"):
            if isinstance(name := node.args[0], ast.Constant):
                names.append(importlib.util.resolve_name(name.value, package))
    return {name.split(".")[1] for name in names if name.startswith("grapevine.")} & set(LAYERS)


class LayersTest(unittest.TestCase):
    def test_the_top_folder_has_only_the_layers(self):
        entries = [each.name.removesuffix(".py") for each in PACKAGE.iterdir() if each.name != "__pycache__"]
        self.assertCountEqual(entries, [*LAYERS, "__init__", "py.typed"])
        self.assertLessEqual(len(entries), 16)

    def test_imports_go_downward(self):
        upward = [f"{path} imports {other}" for path, tree in SOURCES.items()
                  if (own := path.parts[0].removesuffix(".py")) != "__init__"
                  for other in imported(path, tree) if LAYERS.index(other) > LAYERS.index(own)]
        self.assertEqual(upward, [])

    def test_limits_are_those_of_the_programs(self):
        protocol = (PACKAGE / "_sidecar/protocol.py").read_text()
        limits = re.findall(r"^\w+ = (.+?)  # .*; (k\w+) in (\S+)$", protocol, re.M)
        self.assertEqual(len(limits), protocol.count("MOST_", 0, protocol.index("class ")))
        for value, name, source in limits:
            self.assertIn(f" {name} = {value};", (PACKAGE.parents[1] / source).read_text())


if __name__ == "__main__":
    unittest.main()
