"""The entry points of the wheel. The small wheel has no programs, so its only command is `grapevine submit`."""
from __future__ import annotations

import os
import pathlib
import sys
from typing import NoReturn

from .submit.terminal import BAD_INPUT

FOLDER = pathlib.Path(__file__).parents[1] / "bin"  # exists only in an installed package


def _run(name: str) -> NoReturn:
    if FOLDER.is_dir():
        os.execv(FOLDER / name, [name, *sys.argv[1:]])
    if sys.argv[1:] == ["--version"]:
        import importlib.metadata

        print(name, importlib.metadata.version("grapevine-train"))
        sys.exit()
    asks_for_help = sys.argv[1:] in (["-h"], ["--help"])
    print("This is Grapevine's small wheel, whose only command is grapevine submit.\n"
          "For the other commands, install the Linux wheel with pip install --force-reinstall.",
          file=sys.stdout if asks_for_help else sys.stderr)
    sys.exit(0 if asks_for_help else BAD_INPUT)


def grapevine() -> NoReturn:
    if sys.argv[1:2] == ["submit"]:
        from .submit.main import main

        main(sys.argv[2:])
    _run("grapevine")


def grapevine_worker() -> NoReturn:
    _run("grapevine-worker")
