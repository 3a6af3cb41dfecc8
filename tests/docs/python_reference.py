"""Generates docs/reference/python-api.md from the docstrings. It parses the sources, so it needs no PyTorch."""

import ast
import itertools
import pathlib
import re
import textwrap
from collections.abc import Iterator

from api_reference import wrapped

PACKAGE = pathlib.Path(__file__).resolve().parents[2] / "python/grapevine"
CALLBACK_MODULES = "transformers", "lightning"
INTRODUCTION = """\
# Python API reference

Generated from the docstrings by [python_reference.py](../../tests/docs/python_reference.py). For a guide, see
the [tutorial](../tutorial.md)."""

Definition = ast.FunctionDef | ast.ClassDef


def parse(path: pathlib.Path) -> ast.Module:
    return ast.parse(path.read_text())


def public_names() -> list[str]:
    for node in parse(PACKAGE / "__init__.py").body:
        if isinstance(node, ast.Assign) and ast.unparse(node.targets[0]) == "__all__":
            return list(ast.literal_eval(node.value))
    raise LookupError("the package has no __all__")


def definition(name: str, path: pathlib.Path = PACKAGE / "__init__.py") -> Definition:
    """Finds a name in a module, or in the module from which that imports it."""
    module = parse(path)
    for node in module.body:
        if isinstance(node, Definition) and node.name == name:
            return node
    for each in ast.walk(module):
        if isinstance(each, ast.ImportFrom) and each.level and name in (alias.name for alias in each.names):
            source = path.parents[each.level - 1].joinpath(*(each.module or "").split("."))
            return definition(name, source / "__init__.py" if source.is_dir() else source.with_suffix(".py"))
    raise LookupError(f"{path} neither defines nor imports {name}")


def parameters(function: ast.FunctionDef) -> list[str]:
    def written(argument: ast.arg, default: ast.expr | None) -> str:
        return ast.unparse(argument) + (f" = {ast.unparse(default)}" if default else "")

    arguments = function.args
    defaults = [None] * (len(arguments.args) - len(arguments.defaults)) + arguments.defaults
    found = [written(*each) for each in zip(arguments.args, defaults, strict=True) if each[0].arg != "self"]
    if arguments.vararg or arguments.kwonlyargs:
        found.append("*" + (ast.unparse(arguments.vararg) if arguments.vararg else ""))
    found += itertools.starmap(written, zip(arguments.kwonlyargs, arguments.kw_defaults, strict=True))
    return found + ([f"**{ast.unparse(arguments.kwarg)}"] if arguments.kwarg else [])


def signature(name: str, node: Definition) -> str:
    if isinstance(node, ast.FunctionDef):
        start, inside, end = f"{name}(", parameters(node), f") -> {ast.unparse(node.returns) if node.returns else ''}"
    elif constructors := [each for each in node.body if isinstance(each, ast.FunctionDef) and each.name == "__init__"]:
        start, inside, end = f"class {name}(", parameters(constructors[0]), ")"
    else:
        return f"class {name}" + "".join(f"({ast.unparse(base)})" for base in node.bases)
    line = start + ", ".join(inside) + end
    return line if len(line) <= 100 else "\n".join([start, *(f"    {each}," for each in inside), end])


def paragraphs(docstring: str) -> Iterator[str]:
    """Converts a docstring to Markdown. A section such as "Args:" becomes a list, and indented text becomes code."""
    for paragraph in docstring.split("\n\n"):
        title, _, rest = paragraph.partition("\n")
        if title in ("Args:", "Raises:"):
            entries = (" ".join(each.split()).partition(": ") for each in re.split(r"\n(?=\S)", textwrap.dedent(rest)))
            yield title
            yield "\n".join(wrapped(f"`{name}`: {text}", "- ", "  ") for name, _, text in entries)
        elif paragraph.startswith(" "):
            yield f"```python\n{textwrap.dedent(paragraph)}\n```"
        else:
            yield wrapped(" ".join(paragraph.split()))


def fields(node: ast.ClassDef) -> Iterator[str]:
    """The attributes of a dataclass, each with the docstring that follows it."""
    for field, after in itertools.pairwise(node.body):
        if isinstance(field, ast.AnnAssign) and isinstance(after, ast.Expr):
            text = " ".join(ast.literal_eval(after.value).split())
            yield wrapped(f"`{ast.unparse(field)}`: {text}", "- ", "  ")


def section(name: str, node: Definition) -> Iterator[str]:
    docstring = ast.get_docstring(node)
    if not docstring:
        raise LookupError(f"{name} has no docstring")
    yield f"### {name}\n\n```python\n{signature(name, node)}\n```"
    yield from paragraphs(docstring)
    if isinstance(node, ast.ClassDef) and (listed := "\n".join(fields(node))):
        yield listed


def reference() -> str:
    public = sorted(map(definition, public_names()), key=lambda node: node.lineno)
    parts = [INTRODUCTION]
    for title, kind in ("Functions", ast.FunctionDef), ("Classes and exceptions", ast.ClassDef):
        parts.append(f"## {title}")
        for node in public:
            if isinstance(node, kind):
                parts += section(f"grapevine.{node.name}", node)
    parts.append("## Callbacks")
    for module in CALLBACK_MODULES:
        parts += section(f"grapevine.{module}.GossipCallback", definition("GossipCallback", PACKAGE / f"{module}.py"))
    return "\n\n".join(parts) + "\n"
