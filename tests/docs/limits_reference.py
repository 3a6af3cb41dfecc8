"""Generates docs/reference/limits.md from limits.md.in and the constants in the code.

The template names a constant as {FILE:NAME}, or as {NAME} if it is in api/health_rules.h.
"""

import pathlib
import re

ROOT = pathlib.Path(__file__).resolve().parents[2]
TEMPLATE = pathlib.Path(__file__).with_name("limits.md.in")
FOLDERS = "api", "cli", "operator", "python", "worker"


def value(source: str, name: str) -> str:
    """The constant as the manual writes it. Raises ValueError unless the source sets it once, to a plain number."""
    found = re.findall(rf"^(.*)\b{name}(?: = |{{)([\d.]+)(?: << (\d+))?(s?)(?:}}?;|  #|$)", source, re.M)
    if len(found) != 1:
        raise ValueError(f"{name} must be set to a plain number once, got {len(found)} times")
    declaration, digits, shift, unit = found[0]
    number = float(digits) * 2 ** int(shift or 0)
    if not (unit or "chrono::seconds" in declaration or name.endswith("_SECONDS")):
        return f"{number:,.10g}"
    return f"{number / 60:g} min" if number > 60 and number % 60 == 0 else f"{number:g} s"


def reference() -> str:
    def constant(match: re.Match[str]) -> str:
        files = [file for folder in FOLDERS for file in (ROOT / folder).rglob(match[1] or "health_rules.h")]
        return value("".join(file.read_text() for file in files), match[2])

    return re.sub(r"{(?:([\w.]+):)?(\w+)}", constant, TEMPLATE.read_text())
