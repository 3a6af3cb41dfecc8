"""Keeps a worker that is not the chief from replacing a model that another worker has saved."""
from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Callable
from typing import Any

from .._compat import at_end_of_job
from .._compat.files import Save, entry, intercept, intercept_saves, written_at
from .._sidecar.connection import Connection
from . import keeps_files, saved_before_first_batch
from .outputs import Outputs, process_age, read_marks


class Saves:
    """Such a worker saves by its own counter or its own best value, so its model may be older or worse."""

    def __init__(self, connection: Connection) -> None:
        """From now on, until the job ends."""
        self._connection, self._process, self._outputs = connection, os.getpid(), Outputs()
        self._job_start = read_marks().job_start or time.time_ns() - process_age()
        self._own = saved_before_first_batch()  # by path: when this worker saved to it last
        self._left_out: set[str] = set()  # the paths whose last save it has not made
        if not keeps_files():
            return
        undo = contextlib.ExitStack()
        at_end_of_job(undo.close)
        intercept_saves(undo, self._save)
        for name in ("rename", "replace"):
            intercept(undo, "os", name, self._rename)
        intercept(undo, "shutil", "copyfile", self._copy)

    def _keeps(self, path: str) -> bool:
        if self._connection.role.is_named or not self._connection.had_peers or os.getpid() != self._process:
            return False
        written = written_at(path)
        if keeps := (written is not None and written >= self._job_start and written != self._own.get(path)
                     and self._outputs.include(path)):
            self._connection.log_once("this worker is not the chief, so it does not replace models that other workers "
                                      "have saved")
        return keeps

    def _save(self, save: Save, path: str) -> Any:
        if self._keeps(real := entry(path)):
            return self._left_out.add(real)
        self._left_out.discard(real)
        result = save(path)
        self._own[real] = written_at(real)
        return result

    def _rename(self, call: Callable[..., None], src: Any, dst: Any, **folders: int | None) -> None:
        """A script may save under a temporary name first."""
        source, target = entry(src, folders.get("src_dir_fd")), entry(dst, folders.get("dst_dir_fd"))
        if source in self._left_out and not self._connection.role.is_named:
            self._left_out.remove(source)
        elif source not in self._own:
            call(src, dst, **folders)
        elif not self._keeps(source):
            self._save(lambda _: call(src, dst, **folders), target)
            if target in self._left_out:
                os.remove(source)

    def _copy(self, call: Callable[..., Any], src: Any, dst: Any, **options: Any) -> Any:
        """As from the last checkpoint to the best one."""
        if entry(src) not in self._own and entry(src) not in self._left_out:
            return call(src, dst, **options)
        self._save(lambda _: call(src, dst, **options), os.fsdecode(dst))
        return dst
