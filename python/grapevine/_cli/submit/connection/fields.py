"""Reads a kubeconfig file and its fields. Errors name the file and the field, but no value, which may be a secret."""

import base64
import contextlib
import dataclasses
import json
import os
import re
from typing import Any

import yaml

from ..job import Object
from ..terminal import Problem

_TAG = "tag:yaml.org,2002:"


def _text_or_number(loader: Any, node: Any) -> Any:
    is_text = ":" in node.value or node.tag in (f"{_TAG}timestamp", f"{_TAG}value")
    return node.value if is_text else yaml.SafeLoader.yaml_constructors[node.tag](loader, node)


# For kubectl, 2026-01-01, 12:30 and = are strings.
_Loader: Any = type("_Loader", (yaml.SafeLoader,), {})
for _kind in ("int", "float", "timestamp", "value"):
    _Loader.add_constructor(_TAG + _kind, _text_or_number)


def read_file(file: str) -> Object:
    try:
        with open(file, "rb") as stream:
            content = stream.read()
        with contextlib.suppress(ValueError):  # JSON may be indented with tabs, which PyYAML refuses
            content = json.dumps(json.loads(content), ensure_ascii=False).encode()
        documents = [each for each in yaml.load_all(content, _Loader) if each is not None] or [{}]
    except OSError as error:
        raise Problem(f"{file}: cannot be read: {error.strerror}") from None
    except (yaml.YAMLError, ValueError) as error:
        mark = getattr(error, "problem_mark", None)  # the error's own text quotes the line
        where = f"line {mark.line + 1}, column {mark.column + 1}: " if mark else ""
        raise Problem(f"{file}: {where}not valid YAML") from None
    if len(documents) > 1 or not isinstance(documents[0], dict):
        raise Problem(f"{file}: a kubeconfig must be a YAML mapping")
    return documents[0]


def has_control_characters(text: str) -> bool:
    return re.search(r"[\x00-\x1f\x7f]", text) is not None


@dataclasses.dataclass(frozen=True)
class Pem:
    """Certificates or a key, and the field that has them."""

    text: bytes = dataclasses.field(repr=False)
    source: str


@dataclasses.dataclass(frozen=True)
class Fields:
    """A mapping in a kubeconfig. A field that is missing or null is empty."""

    file: str
    where: str  # users[name=ann].user.
    values: Object = dataclasses.field(repr=False)

    def source(self, name: str) -> str:
        return f"{self.file}: {self.where}{name}"

    def wrong(self, name: str, allowed: str) -> Problem:
        return Problem(f"{self.source(name)} must be {allowed}")

    def text(self, name: str) -> str:
        return str(self._typed(name, str, "a string"))

    def flag(self, name: str) -> bool:
        if self.values.get(name) in ("y", "Y", "n", "N"):  # booleans in YAML 1.1, but not in PyYAML
            return self.values[name] in "yY"
        return bool(self._typed(name, bool, "true or false"))

    def items(self, name: str) -> list[Any]:
        return list(self._typed(name, list, "a list"))

    def texts(self, name: str) -> list[str]:
        if not all(isinstance(each, str) for each in self.items(name)):
            raise self.wrong(name, "a list of strings")
        return self.items(name)

    def child(self, name: str) -> "Fields":
        return Fields(self.file, f"{self.where}{name}.", self._typed(name, dict, "a mapping"))

    def path(self, name: str) -> str:
        """A relative path starts at the folder of the kubeconfig."""
        return self.text(name) and os.path.join(os.path.dirname(self.file), self.text(name))

    def content(self, name: str) -> bytes:
        """The content of the file that the field names."""
        try:
            with open(self.path(name), "rb") as stream:
                content = stream.read()
        except (OSError, ValueError) as error:
            raise self.wrong(name, f"a file that can be read: {error}") from None
        if not content.strip():
            raise self.wrong(name, f"a file with content: {self.path(name)} is empty")
        return content

    def pem(self, name: str) -> Pem | None:
        """From NAME-data, or else from the file NAME."""
        data = f"{name}-data"
        if encoded := "".join(self.text(data).split()):
            try:
                return Pem(base64.b64decode(encoded + "=" * (-len(encoded) % 4), validate=True), self.source(data))
            except ValueError:
                raise self.wrong(data, "base64 of a PEM text") from None
        return Pem(self.content(name), self.source(name)) if self.text(name) else None

    def _typed(self, name: str, kind: type, allowed: str) -> Any:
        value = self.values.get(name)
        if value is not None and not isinstance(value, kind):
            raise self.wrong(name, allowed)
        return kind() if value is None else value
