"""Lets one worker run the top of the script before the others, as rank 0 prepares the data under DDP.

Every worker has a rank 0, so all would download at once, or one would read what another has half written. The others
import their libraries meanwhile. They wait where the script first uses a file or starts a program, until a worker has
reached its loop. Nodes may also have data of their own, so one worker of each node follows before the rest.

All state is in locks on the bytes of one file, so a worker that is lost leaves none, and another takes its place.
"""
from __future__ import annotations

import contextlib
import fcntl
import inspect
import os
import struct
import sys
import threading
import time
import zlib
from collections.abc import Callable
from types import FrameType
from typing import Any

from .._compat.files import intercept, intercept_open
from .outputs import add_mark, marks_folder

_CALLS = ("os.stat", "os.lstat", "os.access", "os.listdir", "os.scandir", "os.mkdir", "os.open", "os.system",
          "subprocess._fork_exec", "os.posix_spawn")
# The ranks that a launcher starts can import their libraries only if it does not wait.
_LAUNCHERS = ("torch.distributed.run", "torch.distributed.launch", "torch.distributed.elastic", "accelerate.commands")
_FLOCK = struct.Struct("hhqqi")  # type, whence, start, length, process
_POLL_SECONDS, _TELL_SECONDS = 0.05, 10.0

_PACKAGE = os.path.dirname(os.path.dirname(__file__)) + os.sep


def _is_installed(path: str) -> bool:
    return "-packages/" in path or path.startswith((os.path.dirname(os.__file__) + os.sep, "<frozen "))


def _is_for_data(frame: FrameType | None, path: object) -> bool:
    """Whether a call may concern the script's data. That of a library's import, this package or a launcher does not."""
    name = os.fsdecode(path) if isinstance(path, (str, bytes, os.PathLike)) else ""
    if isinstance(path, int) or _is_installed(name) or name.startswith(("/proc/", "/sys/")) or name.endswith(".py"):
        return False
    while frame is not None:
        code, module = frame.f_code, getattr(frame.f_globals.get("__spec__"), "name", "")
        if code.co_filename.startswith(_PACKAGE):
            if not module.endswith(("._compat.files", ".late_start", ".preparation")):  # they pass calls on
                return False
        elif module.startswith(_LAUNCHERS):
            return False
        elif not _is_installed(code.co_filename):
            return True
        elif code.co_name == "<module>":
            return bool(frame.f_globals["__name__"] == "__main__")
        frame = frame.f_back
    return True  # in a library's thread


class _Byte:
    """Of the file, chosen by a name."""

    def __init__(self, file: int, *name: str) -> None:
        self._file, self._at = file, zlib.crc32(repr(name).encode()) >> 1

    def _call(self, command: int, kind: int) -> int:
        return int(_FLOCK.unpack(fcntl.fcntl(self._file, command, _FLOCK.pack(kind, os.SEEK_SET, self._at, 1, 0)))[0])

    def is_held_by_another(self) -> bool:
        return self._call(fcntl.F_GETLK, fcntl.F_WRLCK) != fcntl.F_UNLCK

    def take_if_free(self) -> bool:
        with contextlib.suppress(BlockingIOError, PermissionError):
            return self._call(fcntl.F_SETLK, fcntl.F_WRLCK) == fcntl.F_WRLCK
        return False

    def hold(self) -> None:
        """Together with other processes, until this one exits."""
        self._call(fcntl.F_SETLKW, fcntl.F_RDLCK)


class Preparation:
    """It is made before the script runs. All processes of a worker go first together."""

    def __init__(self) -> None:
        self._scopes = ("", os.uname().nodename)
        self._file: int | None = None
        self._is_first = self._has_waited = False
        self._waiting = threading.RLock()
        self._undo = contextlib.ExitStack()
        for name in _CALLS:
            module, _, function = name.partition(".")
            intercept(self._undo, module, function, self._before_call)
        intercept_open(self._undo, self._before_call)

    def _before_call(self, call: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        if _is_for_data(inspect.currentframe(), next(iter(args), None)):
            with self._waiting:  # all threads wait
                if not self._has_waited:
                    self._has_waited = True  # for the calls that waiting makes
                    with contextlib.suppress(OSError):  # this node cannot write to the job's folder, or lock there
                        for scope in self._scopes:
                            self._wait(scope)
                    self._undo.close()
        return call(*args, **kwargs)

    def _byte(self, *name: str) -> _Byte:
        if self._file is None:
            os.makedirs(marks_folder(), exist_ok=True)
            self._file = os.open(os.path.join(marks_folder(), "lock"), os.O_RDWR | os.O_CREAT, 0o666)
        return _Byte(self._file, *name)

    def _wait(self, scope: str) -> None:
        done, first = self._byte(scope, "done"), self._byte(scope, "first")
        own_worker, began, has_told = self._byte(scope, os.environ["GRAPEVINE_POD_UID"]), time.monotonic(), False
        while not done.is_held_by_another():
            if own_worker.is_held_by_another() or first.take_if_free():
                own_worker.hold()
                first.hold()
                self._is_first = True
                return
            if not has_told and (has_told := time.monotonic() > began + _TELL_SECONDS):
                print("grapevine: waiting until another worker has run the top of the script", file=sys.stderr)
            time.sleep(_POLL_SECONDS)

    def end(self) -> None:
        """The script has reached its loop. The others then keep the files that it has written: see late_start.py."""
        self._undo.close()
        if self._is_first:
            add_mark("prepared")
        with contextlib.suppress(OSError):
            for scope in self._scopes:
                self._byte(scope, "done").hold()
