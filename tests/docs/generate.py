#!/usr/bin/env python3
"""Writes the generated pages of docs/reference.

usage: generate.py [PROGRAMS]  PROGRAMS is the folder with grapevine and grapevine-worker; default: build/release
"""

import pathlib
import sys

import api_reference
import cli_reference
import environment_reference
import limits_reference
import python_reference

ROOT = pathlib.Path(__file__).resolve().parents[2]
FROM_SOURCES = {"api-reference.md": api_reference.reference, "environment.md": environment_reference.reference,
                "limits.md": limits_reference.reference, "python-api.md": python_reference.reference}
OUT_OF_DATE = "the page is out of date: build the programs, and run python3 tests/docs/generate.py"


def programs_folder(arguments: list[str]) -> pathlib.Path:
    return pathlib.Path(arguments[0]).resolve() if arguments else ROOT / "build/release"


def main() -> None:
    programs = programs_folder(sys.argv[1:])
    if not all((programs / name).exists() for name in ("grapevine", "grapevine-worker")):
        sys.exit(f"{programs} must contain grapevine and grapevine-worker: run ./dev build, or pass their folder")
    for name, reference in FROM_SOURCES.items():
        (ROOT / "docs/reference" / name).write_text(reference())
    (ROOT / "docs/reference/cli.md").write_text(cli_reference.reference(programs))


if __name__ == "__main__":
    main()
