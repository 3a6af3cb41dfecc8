"""Lets `python -m grapevine` start a script that trains in a child process, as `trl sft` and `accelerate launch` do.

A worker is stopped by SIGTERM to its first process. Most launchers then exit at once or kill their children, and the
script's last steps would be lost. So the first process passes the signal directly to the processes that have connected
to the job. They leave it and exit, and then the launcher exits as usual.
"""
from __future__ import annotations

import contextlib
import os
import pathlib
import re
import signal
import socket
import sys
from collections.abc import Callable
from typing import NoReturn

from .._sidecar.process import under_torchrun
from .._sidecar.protocol import close_in_children, is_of_this_user, memory_file, peer_pid, pod_address, readable
from .._types import Error

_STARTUP = str(pathlib.Path(__file__).absolute().with_name("startup"))
_SEVERAL_NODES = re.compile(r"(?<!\S)--(nnodes|num[-_]machines)[= ](?!1(:1)?(?!\S))")
_PASSED_ON = {signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGQUIT, signal.SIGUSR1, signal.SIGUSR2}

_handler: Callable[..., None] | None = None  # of SIGTERM, while a script may be a launcher
_registration: socket.socket | None = None


def prepare_environment(arguments: list[str]) -> None:
    """For the child processes of this command."""
    others = [each for each in [os.environ.get("PYTHONPATH")] if each]
    os.environ["PYTHONPATH"] = os.pathsep.join([_STARTUP, *others])
    # torchrun then picks a free port, also under `accelerate launch`. Workers of one node would all take 29500.
    if not _SEVERAL_NODES.search(" ".join(arguments)):
        os.environ.setdefault("PET_STANDALONE", "1")
    if "GRAPEVINE_RESULTS" not in os.environ:
        os.environ["GRAPEVINE_RESULTS"] = f"/proc/{os.getpid()}/fd/{memory_file('grapevine-results')}"


def note_result() -> None:
    """This process has given the job its result."""
    with contextlib.suppress(KeyError, OSError), open(os.environ["GRAPEVINE_RESULTS"], "a") as results:
        print(os.environ["GRAPEVINE_POD_UID"], file=results)


def check_no_result() -> None:
    """Before a process connects. It would be told that the job is over, and exit with 0 without having trained."""
    with contextlib.suppress(KeyError, OSError):
        if os.environ["GRAPEVINE_POD_UID"] in pathlib.Path(os.environ["GRAPEVINE_RESULTS"]).read_text().splitlines():
            raise Error("another process of this worker has already trained the job, so its result is not of this "
                        "model; start a process that trains a model of its own without the variable GRAPEVINE_HUB")


def register(ranks: int) -> None:
    """Asks the worker's first process for SIGTERM. `ranks` is the number of processes that do so."""
    global _registration
    _registration = close_in_children(socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET | socket.SOCK_NONBLOCK))
    with contextlib.suppress(OSError):  # the worker was started without `python -m grapevine`
        _registration.connect(pod_address("launcher"))
        _registration.send(str(ranks).encode())


class _Scripts:
    """The processes that have called `register`. Their connections wait in the socket's queue until SIGTERM."""

    def __init__(self) -> None:
        self._ranks: dict[socket.socket, int] = {}
        self._listener = close_in_children(socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET | socket.SOCK_NONBLOCK))
        with contextlib.suppress(OSError):  # an earlier `python -m grapevine` of this worker listens already
            self._listener.bind(pod_address("launcher"))
            self._listener.listen(socket.SOMAXCONN)

    def terminate(self) -> bool:
        """Sends SIGTERM to all ranks and returns True, unless one of them has not connected yet or has exited."""
        with contextlib.suppress(OSError):  # the queue is empty
            while True:
                script, _ = self._listener.accept()
                if is_of_this_user(script) and readable(script, 0):
                    self._ranks[script] = int(script.recv(16) or 0)
        running = {peer_pid(script): ranks for script, ranks in self._ranks.items() if not readable(script, 0)}
        running.pop(os.getpid(), None)
        if not running or len(running) < max(running.values()):
            return False
        for pid in running:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGTERM)
        return True


def pass_on_sigterm() -> None:
    """For a script that runs in this process, and may start the one that trains."""
    global _handler
    if under_torchrun() or signal.getsignal(signal.SIGTERM) != signal.SIG_DFL:  # torchrun signals the process group
        return
    scripts = _Scripts()

    def on_sigterm(*_: object) -> None:
        if not scripts.terminate() and restore_sigterm():
            signal.raise_signal(signal.SIGTERM)
            raise SystemExit(128 + signal.SIGTERM)  # a container's first process does not die of the signal

    _handler = on_sigterm
    signal.signal(signal.SIGTERM, on_sigterm)
    os.register_at_fork(after_in_child=restore_sigterm)


def restore_sigterm() -> bool:
    """Removes the handler of `pass_on_sigterm`, unless the script has replaced it. Returns whether it did."""
    if _handler is None or signal.getsignal(signal.SIGTERM) is not _handler:
        return False
    with contextlib.suppress(ValueError):  # only the main thread can do that
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
    return True


def supervise(program: str, arguments: list[str]) -> NoReturn:
    """Runs the command as a child process, passes signals on, and exits with its status."""
    scripts, awaited = _Scripts(), {*_PASSED_ON, signal.SIGCHLD}
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, awaited)
    child = os.posix_spawn(program, arguments, os.environ, setsigmask=mask)
    while True:
        if (number := signal.sigwait(awaited)) == signal.SIGCHLD:
            while (exited := os.waitpid(-1, os.WNOHANG))[0]:  # a container's first process also inherits orphans
                if exited[0] == child:
                    status = os.waitstatus_to_exitcode(exited[1])
                    sys.exit(status if status >= 0 else 128 - status)
        elif number != signal.SIGTERM or not scripts.terminate():
            os.kill(child, number)
