"""Starts the sidecar, the grapevine-worker process that gossips for this script, and exchanges messages with it."""
from __future__ import annotations

import atexit
import contextlib
import json
import mmap
import os
import pathlib
import shutil
import socket
import subprocess
import sys
import time
import traceback
from collections.abc import Sequence

from .. import __version__
from .._compat import before_os_exit
from .._types import Error
from . import protocol
from .protocol import Message
from .state_file import FOLDER_VARIABLE, state_folder

_EXIT_SECONDS = 30.0  # more than the limits in worker/assembly/work.cc
_MOST_ERROR = 200  # characters
_OWN_PROGRAM = pathlib.Path(__file__).parents[1] / "bin" / "grapevine-worker"


def last_error() -> str:
    """The beginning of the error that ends this process; empty if there is none."""
    return _whole_error()[:_MOST_ERROR]


def _whole_error() -> str:
    error, frames = getattr(sys, "last_value", None), getattr(sys, "last_traceback", None)
    if error is None or frames is None or frames.tb_frame.f_back:  # an extension may print an error and go on
        return ""
    return "".join(traceback.format_exception_only(type(error), error)).strip()


def under_torchrun() -> bool:
    return "TORCHELASTIC_RUN_ID" in os.environ


def record_error_for_torchrun() -> None:
    """Its summary is the only part of a failed pod's log that the job's events get."""
    file, error = os.environ.get("TORCHELASTIC_ERROR_FILE"), last_error()
    if under_torchrun() and file and error and pathlib.Path(file).parent.is_dir() and not os.path.exists(file):
        details = {"py_callstack": error, "timestamp": str(int(time.time()))}
        pathlib.Path(file).write_text(json.dumps({"message": {"message": error, "extraInfo": details}}))


def _program() -> str:
    """The user's, else the package's own, else the node's, which may be of another release."""
    named = os.environ.get("GRAPEVINE_WORKER", "")
    if named in ("", os.environ.get("GRAPEVINE_NODE_WORKER")) and _OWN_PROGRAM.exists():
        return str(_OWN_PROGRAM)
    found = named or shutil.which("grapevine-worker")
    if not found:
        raise Error("cannot find grapevine-worker; install the package from its wheel, or set GRAPEVINE_WORKER")
    return found


def beside_program(name: str) -> pathlib.Path | None:
    """The file of this name in the folder of the sidecar's program, if both exist."""
    try:
        program = shutil.which(_program())
    except Error:
        return None
    return file if program and (file := pathlib.Path(program).resolve().with_name(name)).exists() else None


class Sidecar:
    """The process and the socket to it. Tests replace this class by a fake."""

    def __init__(self) -> None:
        self._log: mmap.mmap | None = None  # the last message of the sidecar's log, ended by a zero
        self._program = _program()
        self._socket, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        with theirs:
            command = [self._program, "--guest", str(theirs.fileno()), "--package-release", __version__]
            try:
                self._process = subprocess.Popen(command, pass_fds=[theirs.fileno()], stdin=subprocess.DEVNULL,
                                                 env={**os.environ, FOLDER_VARIABLE: state_folder()})
            except OSError as error:
                raise Error(f"cannot start {command[0]}: {error.strerror}") from error
        self._own = os.getpid()
        atexit.register(self.close)
        before_os_exit(lambda status: self.close() if status == 0 else None)  # or it would count as killed
        protocol.close_in_children(self._socket)

    def fileno(self) -> int:
        return self._socket.fileno()

    def send(self, message: Message, files: Sequence[int] = ()) -> None:
        protocol.send(self._socket, message, files)

    def read(self, seconds: float | None) -> Message | None:
        """The next message; None if none comes in that time. Raises if the sidecar has exited."""
        if seconds is not None and not protocol.readable(self._socket, seconds):
            return None
        if (message := protocol.read(self._socket, self._exit_error))["kind"] != "log":
            return message
        self._log = mmap.mmap(message["file"], 0)
        os.close(message["file"])
        return None

    def close(self) -> None:
        """Shuts the sidecar down. Runs when this process exits."""
        if os.getpid() != self._own:
            return
        atexit.unregister(self.close)
        error = last_error()
        self.send({"kind": "raised", "error": error} if error else {"kind": "exit"})
        with contextlib.suppress(OSError):
            self._socket.shutdown(socket.SHUT_WR)
        try:
            self._process.wait(_EXIT_SECONDS)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()
        self._socket.close()
        if "\n" in (whole := _whole_error()) or len(whole) > _MOST_ERROR:  # a job reports only the end of a log
            print(error.partition("\n")[0], file=sys.stderr, flush=True)

    def _exit_error(self) -> Error:
        try:
            status = self._process.wait(_EXIT_SECONDS)
        except subprocess.TimeoutExpired:
            return Error("grapevine-worker has closed its socket but does not exit")
        how = f"was killed by signal {-status}" if status < 0 else f"exited with status {status}"
        last = self._log[:].split(b"\0")[0].decode(errors="replace") if self._log else ""
        return Error(f"grapevine-worker {how}; " + (f"the last line of its log: {last}" if last else "see its log"))
