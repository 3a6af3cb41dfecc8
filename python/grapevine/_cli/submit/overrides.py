"""Applies --set to a job's spec, in the same way as `grapevine run` (api/field_path.cc)."""
from __future__ import annotations

import json
import re
from typing import Any

from . import yaml_text
from .terminal import Problem

# Their values are never mappings or lists, so the rest of a path is one key, with all its dots.
_FLAT = ("labels", "annotations", "nodeSelector", "matchLabels", "limits", "requests")


def _keys(path: str) -> list[str]:
    """An index in brackets keeps them."""
    keys = [""]
    for symbol in re.findall(r"\\\.|.", path, re.DOTALL):
        if symbol in (".", "[") and not (len(keys) > 1 and keys[-2] in _FLAT):
            keys.append(symbol.strip("."))
        else:
            keys[-1] += symbol[-1]
    return keys


def _put(parent: Any, walked: str, keys: list[str], value: Any, flat: bool = False) -> Any:
    """Returns `parent`, or a new mapping or list if that is None, with `value` at the path `keys`."""
    if not keys:
        return value
    key, *rest = keys
    in_brackets = key.startswith("[")
    if in_brackets and not re.fullmatch(r"\[[0-9]+\]", key):
        raise ValueError(f"the index in {walked} must be like [0], got {key}")
    if not key:
        raise ValueError("the path has an empty field name")
    if in_brackets or re.fullmatch(r"[0-9]+", key) and not flat and not isinstance(parent, dict):
        parent, index = [] if parent is None else parent, int(key.strip("[]"))
        if not isinstance(parent, list):
            raise ValueError(f"{walked} must be a list, got {json.dumps(parent)}")
        if index > len(parent):
            raise ValueError(f"the index in {walked} must be at most {len(parent)}, got {index}")
        if index == len(parent):
            parent.append(None)
        parent[index] = _put(parent[index], f"{walked}[{index}]", rest, value)
        return parent
    parent = {} if parent is None else parent
    if not isinstance(parent, dict):
        raise ValueError(f"{walked} must be a mapping, got {json.dumps(parent)}")
    parent[key] = _put(parent.get(key), f"{walked}.{key}", rest, value, key in _FLAT)
    return parent


def set_field(spec: dict[str, Any], assignment: str) -> None:
    path, equals, text = assignment.partition("=")
    values = yaml_text.read(text, f"--set {assignment}") or [None]
    if not equals or len(values) > 1:
        raise Problem(f"--set must be FIELD=VALUE, such as checkpoint.everySeconds=60, got {assignment!r}")
    try:
        _put(spec, "spec", _keys(path), values[0])
    except (ValueError, RecursionError) as error:
        raise Problem(f"--set {assignment}: {error}") from None
