"""Keeps the files of a job from the first lines of a script that starts after training has begun.

A script cleans its output folder and opens its logs anew, and each worker runs it from the top. So until its first
batch, Python's calls do not delete or move a file that was changed since the job's start. What they write over such a
file goes to a temporary one, which they also read. The process treats the files that it has made itself as usual, and
also those in a folder in which it holds a lock: that is how libraries fill a cache.
"""
from __future__ import annotations

import atexit
import contextlib
import fcntl
import functools
import io
import multiprocessing.util
import os
import shutil
import stat
import sys
import tempfile
import threading
import weakref
from collections.abc import Callable, Iterable, Iterator
from typing import IO, Any

from .._compat.files import Save, entry, intercept, intercept_open, intercept_saves, written_at
from .open_files import continue_in, continue_writers, stop_appending
from .outputs import Outputs, read_marks

Call = Callable[..., Any]


def _with_parents(path: str) -> Iterator[str]:
    while path != "/":
        yield path
        path = os.path.dirname(path)


def _begins_with(path: str, beginning: str) -> bool:
    with open(path, "rb") as whole, open(beginning, "rb") as part:
        return all(chunk == whole.read(len(chunk)) for chunk in iter(lambda: part.read(1 << 20), b""))


def _report(paths: list[str], what: str) -> None:
    if paths:
        print(f"grapevine: training had begun, so the job keeps its own {', '.join(paths[:5])}"
              f"{' and others' * (len(paths) > 5)}; {what} (GRAPEVINE_KEEP_FILES=0 turns this off)", file=sys.stderr)


class LateStart:
    """It is made before the script runs, in every worker: training may begin while a slow one is starting."""

    def __init__(self, in_fork_server: bool = False) -> None:
        """The fork server and its children run the top of the script again, also after the worker's first batch."""
        self._in_fork_server = in_fork_server
        self.saved: dict[str, int | None] = {}  # by path: when this process saved a model to it
        self._outputs = Outputs()
        self._own: set[str] = set()  # files that this process has made, and folders with all that they hold
        self._removed: set[str] = set()  # as the script believes, with all that they hold
        self._absent: set[str] = set()  # those folders of them that it has not made again
        self._locks: dict[int, str] = {}  # the files that it has locked, by descriptor
        self._substitutes: dict[str, str] = {}  # the temporary files, by the paths that they stand for
        self._folder: str | None = None  # which has them
        self._opened: weakref.WeakKeyDictionary[IO[Any], str] = weakref.WeakKeyDictionary()  # for writing
        self._updated: weakref.WeakSet[IO[Any]] = weakref.WeakSet()  # those of them that are no logs
        self._thread, self._ended, self._undo = threading.local(), False, contextlib.ExitStack()
        handlers: dict[str, Call] = {
            "os.open": self._open, "os.truncate": self._truncate, "os.remove": self._remove, "os.unlink": self._remove,
            "os.rmdir": self._rmdir, "os.mkdir": self._mkdir, "os.rename": self._rename, "os.replace": self._rename,
            "os.symlink": self._symlink, "fcntl.flock": self._lock, "fcntl.lockf": self._lock,
            "shutil.move": self._move}
        for name, handler in handlers.items():
            module, _, function = name.partition(".")
            intercept(self._undo, module, function, functools.partial(self._handle, handler))
        intercept_open(self._undo, self._open_object)
        intercept_saves(self._undo, functools.partial(self._handle, self._save))
        if in_fork_server:  # this comes after a child has imported the script
            multiprocessing.util.register_after_fork(self, lambda own: setattr(own, "_ended", True))
        else:
            os.register_at_fork(after_in_child=lambda: setattr(self, "_ended", True))
        atexit.register(self.end)

    def end(self) -> None:
        """All calls are real from now on, and open logs continue the real files."""
        if self._ended:
            return
        self._ended = True
        self._undo.close()
        for file, path in list(self._opened.items()):
            with contextlib.suppress(OSError, ValueError):  # it is closed, or was deleted
                file.flush()
                if file in self._updated:
                    if os.readlink(f"/proc/self/fd/{file.fileno()}") == self._substitutes.get(path):
                        shutil.copyfile(self._substitutes[path], path)
                        continue_in(path, file.fileno(), appends=False)
                # Each worker has opened such a log, and would write from its own position.
                elif isinstance(file, io.TextIOWrapper) and not file.readable() and os.path.isfile(path):
                    continue_in(path, file.fileno())
        _report(sorted(each for each in self._removed if not self._is_removed(os.path.dirname(each))),
                "the script has not deleted or moved that")
        if self._folder is not None:
            self._drop_substitutes()
            shutil.rmtree(self._folder, ignore_errors=True)

    def _drop_substitutes(self) -> None:
        paths, dropped = {substitute: path for path, substitute in self._substitutes.items()}, []
        continue_writers(paths)
        first_batch = read_marks().own_batch
        for substitute, path in paths.items():
            with contextlib.suppress(OSError):
                if first_batch is not None and os.stat(substitute).st_mtime_ns > first_batch:  # a launcher's log
                    with open(substitute, "rb") as source, open(path, "ab") as target:
                        shutil.copyfileobj(source, target)
                elif not _begins_with(path, substitute):
                    dropped.append(path)
        _report(dropped, "the script's new contents are dropped")

    def _handle(self, handler: Call, call: Call, /, *args: Any, **kwargs: Any) -> Any:
        """The calls that a handler makes itself are real."""
        if self._ended or getattr(self._thread, "in_handler", False):
            return call(*args, **kwargs)
        self._thread.in_handler = True
        try:
            return handler(call, *args, **kwargs)
        finally:
            self._thread.in_handler = False

    def _job_start(self) -> int | None:
        """None unless training has begun without this pod."""
        marks = read_marks()
        return marks.job_start if marks.own_batch is None or self._in_fork_server else None

    def _is_of_job(self, path: str) -> bool:
        try:
            found = os.lstat(path)
        except OSError:
            return False
        return (stat.S_IFMT(found.st_mode) in (stat.S_IFREG, stat.S_IFDIR, stat.S_IFLNK)
                and self._own.isdisjoint(_with_parents(path))
                and (start := self._job_start()) is not None and found.st_ctime_ns >= start
                and self._outputs.include(path, caches=self._locked_folders()))

    def _locked_folders(self) -> list[str]:
        return [os.path.dirname(path) for number, path in list(self._locks.items())
                if os.path.realpath(f"/proc/self/fd/{number}") == path]

    def _has_files_of_job(self, path: str) -> bool:
        if os.path.islink(path) or not os.path.isdir(path):
            return self._is_of_job(path)
        return self._job_start() is not None and any(
            self._is_of_job(os.path.join(folder, name)) for folder, _, names in os.walk(path) for name in names)

    def _is_removed(self, path: str) -> bool:
        return not self._removed.isdisjoint(_with_parents(path))

    def _substitute(self, path: str, replaces: bool) -> str | None:
        """Of a file that is about to be opened. `replaces`: the script does not want its present contents."""
        if path in self._substitutes:
            return self._substitutes[path] if self._job_start() is not None else None
        if not (replaces and os.path.isfile(path) and self._is_of_job(path)):
            return None
        self._folder = self._folder or os.path.realpath(tempfile.mkdtemp(prefix="grapevine-"))
        self._substitutes[path] = os.path.join(tempfile.mkdtemp(dir=self._folder), os.path.basename(path))
        return self._substitutes[path]

    def _open_object(self, call: Call, /, file: Any, mode: str = "r", *args: Any, **kwargs: Any) -> Any:
        writes = not set(mode).isdisjoint("wax+")
        if self._ended or isinstance(file, int) or kwargs.get("opener") or not (writes or self._substitutes):
            return call(file, mode, *args, **kwargs)
        opened = call(file, mode, *args[:5], **{**kwargs, "opener": lambda path, flags: os.open(path, flags, 0o666)})
        if writes:
            self._opened[opened] = os.path.realpath(os.fsdecode(file))
            if "r" in mode:
                self._updated.add(opened)
            elif "a" not in mode:  # a strong reference would delay the closing of the file
                opened.seek = functools.partial(self._seek, weakref.ref(opened))
        return opened

    def _seek(self, reference: Callable[[], Any], /, *args: Any) -> Any:
        """A file in which the script chooses the position is no log. This may be called after the first batch."""
        if (file := reference()) is None:  # as in open(path, "w").seek(0)
            return args[0]
        file.flush()
        stop_appending(file.fileno())
        self._updated.add(file)
        vars(file).pop("seek", None)
        return file.seek(*args)

    def _open(self, call: Call, path: Any, flags: int, mode: int = 0o777, *, dir_fd: int | None = None) -> Any:
        real, creates = os.path.realpath(entry(path, dir_fd)), bool(flags & os.O_CREAT)
        truncates = bool(flags & os.O_TRUNC) and not flags & os.O_EXCL
        if substitute := self._substitute(real, truncates or creates and self._is_removed(real)):
            return call(substitute, flags | os.O_CREAT, mode)
        is_new = creates and not os.path.exists(real)
        file = call(path, flags, mode, dir_fd=dir_fd)
        if is_new:
            self._own.add(real)
        return file

    def _save(self, save: Save, path: str) -> Any:
        if not os.path.exists(real := os.path.realpath(path)):
            self._own.add(real)
        if substitute := self._substitute(real, replaces=True):
            return save(substitute)
        result = save(path)
        self.saved[entry(path)] = written_at(path)
        return result

    def _truncate(self, call: Call, path: Any, length: int) -> None:
        if not isinstance(path, int) and (substitute := self._substitute(os.path.realpath(entry(path)), True)):
            open(path := substitute, "a").close()
        call(path, length)

    def _lock(self, call: Call, file: Any, operation: int, *args: Any) -> Any:
        """A lock has to be on the file that other workers have."""
        number = file if isinstance(file, int) else file.fileno()
        for path, substitute in list(self._substitutes.items()):
            if substitute == os.readlink(f"/proc/self/fd/{number}"):
                open(path, "a").close()  # its last holder may have deleted it
                continue_in(path, number)
                del self._substitutes[path]
        result = call(file, operation, *args)
        self._locks[number] = "" if operation & fcntl.LOCK_UN else os.path.realpath(f"/proc/self/fd/{number}")
        return result

    def _remove(self, call: Call, path: Any, *, dir_fd: int | None = None) -> None:
        if self._is_of_job(real := entry(path, dir_fd)) and not stat.S_ISDIR(os.lstat(real).st_mode):
            self._removed.add(real)
        else:
            call(path, dir_fd=dir_fd)
        self._own.discard(real)
        self._substitutes.pop(real, None)

    def _rmdir(self, call: Call, path: Any, *, dir_fd: int | None = None) -> None:
        real = entry(path, dir_fd)
        names = os.listdir(real) if os.path.isdir(real) and self._job_start() is not None else []
        if all(self._is_removed(os.path.join(real, name)) for name in names) and (names or self._is_of_job(real)):
            self._removed.add(real)
            self._absent.add(real)
        else:
            call(path, dir_fd=dir_fd)
            self._own.discard(real)

    def _mkdir(self, call: Call, path: Any, mode: int = 0o777, *, dir_fd: int | None = None) -> None:
        self._absent.difference_update(_with_parents(real := entry(path, dir_fd)))
        if self._is_removed(real) and os.path.isdir(real):
            return
        call(path, mode, dir_fd=dir_fd)
        if self._job_start() is not None:  # an earlier one may become the output folder of the job
            self._own.add(real)

    def _symlink(self, call: Call, src: Any, dst: Any, *args: Any, **kwargs: Any) -> None:
        if not (self._is_removed(real := entry(dst, kwargs.get("dir_fd"))) and os.path.lexists(real)):
            call(src, dst, *args, **kwargs)
            self._own.add(real)

    def _move(self, call: Call, src: Any, dst: Any, *args: Any, **kwargs: Any) -> Any:
        """It would put `src` into a folder that the script believes to be gone."""
        if entry(dst) in self._absent:
            self._rename(call, src, dst)
            return dst
        self._thread.in_handler = False  # its own calls are intercepted
        return call(src, dst, *args, **kwargs)

    def _take_over(self, folder: str) -> None:
        """If the script has written in this folder, it is one that it prepares, and which a lost worker has left."""
        def inside(paths: Iterable[str]) -> list[str]:
            return [each for each in paths if folder in _with_parents(each)]

        if not (written := inside([*self._own, *self._substitutes])):
            return
        for path in inside(self._removed):
            self._removed.remove(path)
            if os.path.isfile(path) and path not in written:
                os.remove(path)
        for path in inside(self._substitutes):
            shutil.move(self._substitutes.pop(path), path)
        self._own.add(folder)

    def _rename(self, call: Call, src: Any, dst: Any, **folders: int | None) -> None:
        source, target = entry(src, folders.get("src_dir_fd")), entry(dst, folders.get("dst_dir_fd"))
        if not os.path.lexists(target) and os.path.isdir(source):
            self._take_over(source)
        keeps_source, keeps_target = self._has_files_of_job(source), self._has_files_of_job(target)
        if not (keeps_source or keeps_target):
            if target in self._absent:  # only empty folders are left there
                shutil.rmtree(target)
            call(src, dst, **folders)
            self._own.discard(source)
            self._own.add(target)
            if source in self.saved:
                self.saved[target] = self.saved.pop(source)
        elif keeps_source or self._own.isdisjoint(_with_parents(source)):  # it may have the only copy of its contents
            self._removed.add(source)
            if os.path.isdir(source):  # a copy of all checkpoints may not fit
                self._absent.add(source)
            else:
                self._save(functools.partial(shutil.copyfile, self._substitutes.pop(source, source)), target)
        elif os.path.isdir(source) and not os.path.islink(source):
            shutil.rmtree(source)
        else:
            if os.path.isfile(source) and (substitute := self._substitute(target, replaces=True)):
                shutil.copyfile(source, substitute)
            os.remove(source)
            self._own.discard(source)
        self._absent.discard(target)
