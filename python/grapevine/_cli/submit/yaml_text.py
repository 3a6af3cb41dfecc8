"""Reads the YAML of job files and --set, and writes YAML for kubectl."""

import json
import math
from collections.abc import Iterable
from typing import Any

import yaml

from .terminal import Problem

_NUMBER_START = tuple("+-.0123456789")


def read(text: str | bytes, source: str) -> list[Any]:
    """Fractional numbers and dates become strings, as the TrainingJob's schema requires. Aliases become copies.

    Unlike for kubectl, `y` and `1e-3` are strings, and a key may be repeated. Existing job files rely on that.
    """
    try:
        as_json = json.dumps(list(yaml.safe_load_all(text)), default=str)
    except (yaml.YAMLError, ValueError, TypeError, RecursionError) as error:
        raise Problem(f"{source}: {error}") from None
    documents: list[Any] = json.loads(
        as_json, parse_constant=str, parse_float=lambda word: int(float(word)) if float(word).is_integer() else word)
    return documents


def _string(dumper: Any, text: str) -> Any:
    style = "|" if "\n" in text else '"' if text in ("y", "Y", "n", "N") or text.startswith(_NUMBER_START) else None
    return dumper.represent_scalar("tag:yaml.org,2002:str", text, style)


def write(documents: Iterable[Any]) -> str:
    """ASCII text with sorted keys and without aliases. Quotes each string that kubectl could read as another type."""
    dumper: Any = type("Dumper", (yaml.SafeDumper,), {"ignore_aliases": lambda *_: True})
    dumper.add_representer(str, _string)
    return str(yaml.dump_all(documents, Dumper=dumper, explicit_start=True, width=math.inf))
