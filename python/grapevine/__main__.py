"""The entry points by which an unchanged script's Trainer joins the job. They import nothing heavy outside a job."""
from __future__ import annotations

import os
import re
import runpy
import shutil
import signal
import sys
from typing import Any, NoReturn

from . import _add_callback_to_trainers, _job

_USAGE = """usage: python -m grapevine SCRIPT [ARGUMENT...]
       python -m grapevine -m MODULE [ARGUMENT...]
       python -m grapevine COMMAND [ARGUMENT...]"""


def lightning_callbacks() -> list[Any]:
    """Lightning calls this for every Trainer, if the package is installed."""
    if not _job.can_join():
        return []
    from .lightning import GossipCallback

    return [GossipCallback()]


def _program_of(name: str) -> str | None:
    """The program that the name stands for; None if it is a script for this Python. Exits if it is neither."""
    if os.path.isfile(name) and os.access(name, os.R_OK) and not name.endswith(".py"):
        with open(name, "rb") as file:
            return name if re.match(rb"\x7fELF|#!.*\b(ba|da|k|z)?sh\b", file.readline(256)) else None
    if os.path.isdir(name):
        if any(os.path.exists(os.path.join(name, main)) for main in ("__main__.py", "__main__.pyc")):
            return None
    elif os.path.exists(name):
        return None
    if name.startswith("-"):
        sys.exit(_USAGE)
    if program := shutil.which(name):
        return program
    sys.exit(f"python -m grapevine: {name!r} is neither a script nor a command on the PATH")


def _run_command(program: str, arguments: list[str]) -> NoReturn:
    for ignored_by_python in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(ignored_by_python, signal.SIG_DFL)
    try:
        if not _job.can_join():
            os.execv(program, arguments)
        from ._job import launcher

        launcher.prepare_environment(arguments)
        os.environ.pop("GRAPEVINE_SEEDED", None)  # the script has yet to start
        launcher.supervise(program, arguments)
    except OSError as error:
        sys.exit(f"python -m grapevine: cannot start {program}: {error.strerror}")


def main() -> None:
    """`python -m grapevine` runs a script, a module or a command, and adds a callback to Hugging Face's Trainer."""
    arguments = sys.argv[1:]
    as_module = arguments[:1] == ["-m"]
    if len(arguments) <= as_module:
        sys.exit(_USAGE)
    if not as_module and (program := _program_of(arguments[0])):
        _run_command(program, arguments)
    if _job.can_join():
        from ._job import launcher

        launcher.prepare_environment(arguments)
        launcher.pass_on_sigterm()
        _add_callback_to_trainers()
    sys.argv = arguments[as_module:]
    if as_module:
        sys.path[0] = os.getcwd()
        runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)
    else:
        sys.path[0] = os.path.dirname(os.path.abspath(sys.argv[0]))
        runpy.run_path(sys.argv[0], run_name="__main__")


if __name__ == "__main__":
    main()
