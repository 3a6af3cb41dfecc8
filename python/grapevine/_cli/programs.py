"""The programs that come with the package. The small wheel has none, so it has only `grapevine submit`."""

import os
import pathlib
import sys
from typing import NoReturn

FOLDER = pathlib.Path(__file__).parents[1] / "bin"  # an installed package only
_BAD_INPUT = 2


def _run(name: str) -> NoReturn:
    if FOLDER.is_dir():
        os.execv(FOLDER / name, [name, *sys.argv[1:]])
    if sys.argv[1:] == ["--version"]:
        import importlib.metadata

        print(name, importlib.metadata.version("grapevine-train"))
        sys.exit()
    asks_for_help = sys.argv[1:] in (["-h"], ["--help"])
    print("This is Grapevine's small wheel, which has one command: grapevine submit --help\n"
          "The others need the wheel with the programs, on Linux: install it with pip's --force-reinstall.",
          file=sys.stdout if asks_for_help else sys.stderr)
    sys.exit(0 if asks_for_help else _BAD_INPUT)


def grapevine() -> NoReturn:
    if sys.argv[1:2] == ["submit"]:
        from .submit.main import main

        sys.exit(main(sys.argv[2:]))
    _run("grapevine")


def grapevine_worker() -> NoReturn:
    _run("grapevine-worker")
