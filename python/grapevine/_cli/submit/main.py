"""The entry point of `grapevine submit`: checks its dependencies, handles signals and sets the exit status."""
from __future__ import annotations

import argparse
import importlib.metadata
import io
import signal
import sys
from collections.abc import Sequence
from typing import NoReturn

from .arguments import parse
from .terminal import STOPPED, Problem, run_and_exit, say

_OLDEST_CLIENT = 37  # as in pyproject.toml


def _run(options: argparse.Namespace) -> int:
    try:
        if not any(int(each.version.split(".")[0]) >= _OLDEST_CLIENT
                   for each in importlib.metadata.distributions(name="kubernetes")):
            raise Problem(f"submit needs the package kubernetes, version {_OLDEST_CLIENT} or newer: "
                          f"{sys.executable} -m pip install 'grapevine-train[submit]'")
        from .submit import submit  # it imports that package

        return submit(options)
    except Problem as problem:
        say(str(problem))
        return problem.exit_status
    except (KeyboardInterrupt, BrokenPipeError):
        return STOPPED


def main(arguments: Sequence[str]) -> NoReturn:
    options = parse(arguments)
    # SIGTERM and SIGHUP are handled like Ctrl-C, so that no job is left without its Secrets.
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) == signal.SIG_DFL:
            signal.signal(number, signal.default_int_handler)
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors="replace")  # logs may have characters that the terminal's encoding lacks
    run_and_exit(lambda: _run(options))
