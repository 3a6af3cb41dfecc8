"""Reads YAML as kubectl and `grapevine run` (api/yaml.cc) do, and writes it for them."""
from __future__ import annotations

import codecs
import contextlib
import math
import re
from collections.abc import Iterable
from typing import Any

import yaml

from .terminal import Problem

_CORE_TAG, _PLAIN_TAG = "tag:yaml.org,2002:", "?"
_NUMBER_START = tuple("+-.0123456789")
_WORDS = {spelling: value for words, value in ((",~,null", None), ("y,yes,true,on", True), ("n,no,false,off", False))
          for word in words.split(",") for spelling in (word, word.title(), word.upper())}
_MAX_DEPTH = 64  # as in grapevine run
_LINE_END = re.compile("\r\n|[\r\n\x85\u2028\u2029]")  # as the parser counts lines
_WRONG_INDENT = re.compile("[ \t]*[\xa0\u2000-\u200a\u202f\u3000]")  # as in text that was copied from a web page

# PyYAML only parses. Its own types differ from kubectl's for y, 1e-3, 0o7, 12:30 and dates.
_Parser: Any = type("_Parser", (yaml.CBaseLoader,), {})
_Parser.add_implicit_resolver(_PLAIN_TAG, re.compile(""), None)


def _scalar(text: str) -> Any:
    digits = text.replace("_", "") if not text.startswith((".", "_")) else text
    if re.fullmatch(r"[-+]?0([0-7]+|o[0-7]+|x[0-9a-f]+|b[01]+)", digits, re.IGNORECASE):
        return int(digits, 8 if digits.lstrip("-+").isdigit() else 0)
    if re.fullmatch(r"[-+]?[0-9]+", digits):
        return int(digits)
    if re.fullmatch(r"[-+]?([0-9]+\.?[0-9]*|\.[0-9]+)([eE][-+]?[0-9]+)?", digits) and math.isfinite(float(digits)):
        return int(float(digits)) if float(digits).is_integer() else float(digits)
    return _WORDS.get(text, text)


def _value(node: Any, depth: int = 0) -> Any:
    """Aliases become copies."""
    if depth > _MAX_DEPTH:
        raise _error(node, f"nested deeper than {_MAX_DEPTH} levels")
    if isinstance(node, yaml.SequenceNode):
        return [_value(each, depth + 1) for each in node.value]
    if isinstance(node, yaml.ScalarNode):
        if not node.tag.startswith((_PLAIN_TAG, _CORE_TAG)):
            raise _error(node, f"unknown tag {node.tag}")
        return node.value if node.tag == f"{_CORE_TAG}str" else _scalar(node.value)
    mapping: dict[str, Any] = {}
    own = set()
    for key, child in node.value:
        value = _value(child, depth + 1)
        if not isinstance(key.value, str):
            raise _error(key, "a key must be a scalar")
        if (key.value, key.tag) == ("<<", _PLAIN_TAG):
            for merged in reversed(value) if isinstance(value, list) else [value]:
                if not isinstance(merged, dict):
                    raise _error(key, "the value of << must be a mapping or a list of mappings")
                mapping |= merged
        elif key.value in own:
            raise _error(key, f'the key "{key.value}" appears twice')
        else:
            own.add(key.value)
            mapping[key.value] = value
    return mapping


def _error(node: Any, problem: str) -> Any:
    return yaml.MarkedYAMLError(problem=problem, problem_mark=node.start_mark)


def _check_spaces(text: str, source: str) -> None:
    """The parser would take a no-break space in an indent for a letter. It may be one in quotes and in blocks."""
    found = {(number, match.end() - 1): match[0][-1] for number, line in enumerate(_LINE_END.split(text))
             if (match := _WRONG_INDENT.match(line))}
    with contextlib.suppress(yaml.YAMLError):
        for event in yaml.parse(text, _Parser) if found else ():
            if isinstance(event, yaml.ScalarEvent) and event.style:
                first, end = ((mark.line, mark.column) for mark in (event.start_mark, event.end_mark))
                found = {place: space for place, space in found.items() if not first <= place < end}
    if found:
        (line, column), space = min(found.items())
        kind = "no-break" if space == "\xa0" else "special"
        raise _problem(source, line, column, f"the indentation must be spaces, got a {kind} space (U+{ord(space):04X})")


def _problem(source: str, line: int, column: int, cause: str) -> Problem:
    return Problem(f"{source}: line {line + 1}, column {column + 1}: {cause}")


def _parse(text: str, source: str) -> list[Any]:
    _check_spaces(text, source)
    try:
        return [each for each in map(_value, yaml.compose_all(text, _Parser)) if each is not None]
    except yaml.MarkedYAMLError as error:
        mark = error.context_mark if "flow" in (error.context or "") else error.problem_mark  # the open bracket
        before = [*_LINE_END.split(text), ""][mark.line][:mark.column + 1]  # the mark may be behind the last line
        cause = "the indentation must be spaces, got a tab" if re.fullmatch(" *\t", before) else error.problem
        raise _problem(source, mark.line, mark.column, cause) from None


def read(text: str | bytes, source: str) -> list[Any]:
    """The documents that are not empty. An error quotes no line, since that may have a secret."""
    try:
        if isinstance(text, bytes):
            text = text.decode("utf-16" if text[:2] in (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE) else "utf-8-sig")
        return _parse(text, source)
    except (yaml.YAMLError, UnicodeError):
        raise Problem(f"{source}: the text must be UTF-8 or UTF-16, without control characters") from None


def _string(dumper: Any, text: str) -> Any:
    style = "|" if "\n" in text else '"' if text in _WORDS or text.startswith(_NUMBER_START) else None
    return dumper.represent_scalar(f"{_CORE_TAG}str", text, style)


def write(documents: Iterable[Any]) -> str:
    """ASCII text with sorted keys and without aliases. Quotes each string that kubectl could read as another type."""
    dumper: Any = type("Dumper", (yaml.SafeDumper,), {"ignore_aliases": lambda *_: True})
    dumper.add_representer(str, _string)
    return str(yaml.dump_all(documents, Dumper=dumper, explicit_start=True, width=math.inf))
