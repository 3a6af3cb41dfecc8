"""The entry point of `grapevine submit`: checks its dependencies, handles signals and returns the exit status."""

import importlib.util
import io
import os
import signal
import sys
from collections.abc import Sequence

from .arguments import parse
from .terminal import STOPPED, Problem, say


def main(arguments: Sequence[str]) -> int:
    options = parse(arguments)
    # SIGTERM and SIGHUP are handled like Ctrl-C, so that no job is left without its folder.
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) == signal.SIG_DFL:
            signal.signal(number, signal.default_int_handler)
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors="replace")  # logs may have characters that the terminal's encoding lacks
    try:
        if not all(map(importlib.util.find_spec, ("certifi", "urllib3", "yaml"))):
            raise Problem(f"submit needs these packages: {sys.executable} -m pip install certifi PyYAML urllib3")
        from .submit import submit  # it imports these packages

        status = submit(options)
    except Problem as problem:
        say(str(problem))
        status = problem.exit_status
    except (KeyboardInterrupt, BrokenPipeError):
        status = STOPPED
    # All output is flushed. After a broken pipe, Python would flush again at exit and print an error.
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
    return status
