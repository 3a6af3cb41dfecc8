"""The process of `grapevine submit`: its libraries, signals and exit status."""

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
    # A closed terminal and a kill are handled like Ctrl-C, so that no job is left without its folder.
    for ending in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(ending) == signal.SIG_DFL:
            signal.signal(ending, signal.default_int_handler)
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors="replace")  # pods may print what the terminal's encoding lacks
    try:
        if importlib.util.find_spec("kubernetes") is None:
            raise Problem(f"submit needs the Kubernetes client: {sys.executable} -m pip install kubernetes")
        from .submit import submit  # after --help, since importing the client takes a while

        status = submit(options)
    except Problem as problem:
        say(str(problem))
        status = problem.exit_status
    except (KeyboardInterrupt, BrokenPipeError):
        status = STOPPED
    # All is flushed. If the reader of a pipe has gone, Python would still try again at its exit, and complain.
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
    return status
