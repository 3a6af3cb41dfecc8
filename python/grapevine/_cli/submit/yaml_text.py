"""Reads and writes YAML as kubectl and `grapevine run` do. PyYAML alone differs, for example for `y` and `1e3`."""

import json
import math
import re
from collections.abc import Iterable
from typing import Any

import yaml

from .terminal import Problem

_CORE_TAG = "tag:yaml.org,2002:"
_NO_TAG = "?"
_WORDS: dict[str, bool | None] = {
    **dict.fromkeys(["", "~", "null", "Null", "NULL"]),
    **dict.fromkeys("y Y yes Yes YES true True TRUE on On ON".split(), True),
    **dict.fromkeys("n N no No NO false False FALSE off Off OFF".split(), False)}
_NUMBER_START = tuple("+-.0123456789")
_INTEGERS = {r"0[xX][0-9a-fA-F]+": 16, r"0[oO]?[0-7]+": 8, r"0[bB][01]+": 2, r"[0-9]{1,30}": 10}  # pattern: base
_DECIMAL = re.compile(r"[+-]?([0-9]+\.?[0-9]*|\.[0-9]+)([eE][+-]?[0-9]+)?")


def _plain(text: str) -> Any:
    """The value of an unquoted scalar. JSON has no infinity, so that stays a string."""
    if text in _WORDS:
        return _WORDS[text]
    if not text.startswith(_NUMBER_START):
        return text
    digits = text if text.startswith(".") else text.replace("_", "")
    for pattern, base in _INTEGERS.items():
        if re.fullmatch(f"[+-]?{pattern}", digits) and abs(integer := int(digits, base)) < 2**63:
            return integer
    if _DECIMAL.fullmatch(digits) and math.isfinite(number := float(digits)):
        return int(number) if number.is_integer() and abs(number) < 2**63 else number
    return text


def _error(node: Any, cause: str) -> ValueError:
    return ValueError(f"line {node.start_mark.line + 1}, column {node.start_mark.column + 1}: {cause}")


def _mapping(node: Any) -> dict[str, Any]:
    result: dict[str, Any] = {}
    own = set()  # keys that were not merged
    for key, child in node.value:
        if not isinstance(key, yaml.ScalarNode):
            raise _error(key, "a key must be a scalar")
        value = _value(child)
        if key.value == "<<" and not key.style:
            for merged in reversed(value) if isinstance(value, list) else [value]:
                if not isinstance(merged, dict):
                    raise _error(key, "the value of << must be a mapping or a list of mappings")
                result.update(merged)
        elif key.value in own:
            raise _error(key, f"the key {json.dumps(key.value)} appears twice")
        else:
            own.add(key.value)
            result[key.value] = value
    return result


def _value(node: Any) -> Any:
    if isinstance(node, yaml.MappingNode):
        return _mapping(node)
    if isinstance(node, yaml.SequenceNode):
        return [_value(each) for each in node.value]
    if node.tag != _NO_TAG and not node.tag.startswith(_CORE_TAG):
        raise _error(node, f"unknown tag {node.tag}")
    return node.value if node.tag == f"{_CORE_TAG}str" or node.style and node.tag == _NO_TAG else _plain(node.value)


def read(text: str | bytes, source: str) -> list[Any]:
    """The documents that are not empty, with aliases as copies."""
    try:
        loader = yaml.BaseLoader(text)
        loader.DEFAULT_SCALAR_TAG = _NO_TAG
        documents = []
        while loader.check_node():
            documents.append(_value(loader.get_node()))
    except (yaml.YAMLError, ValueError, RecursionError) as error:
        raise Problem(f"{source}: {error}") from None
    return [each for each in documents if each is not None]


def _string(dumper: Any, text: str) -> Any:
    style = "|" if "\n" in text else '"' if text in _WORDS or text.startswith(_NUMBER_START) else None
    return dumper.represent_scalar(f"{_CORE_TAG}str", text, style)


def write(documents: Iterable[Any]) -> str:
    """ASCII text with sorted keys and without aliases. Quotes each string that kubectl could read as another type."""
    dumper: Any = type("Dumper", (yaml.SafeDumper,), {"ignore_aliases": lambda *_: True})
    dumper.add_representer(str, _string)
    return str(yaml.dump_all(documents, Dumper=dumper, explicit_start=True, width=math.inf))
