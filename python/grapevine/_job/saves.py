"""Warns if the script saves to the same file in several workers."""

import contextlib
import os
import time
from collections.abc import Iterator

from .._sidecar.connection import Connection


def _written_at(path: str) -> int | None:
    with contextlib.suppress(OSError):
        return os.stat(path).st_mtime_ns if os.path.isfile(path) else None
    return None


class SaveCheck:
    """It looks only at workers other than the chief, since a new chief continues with the files of the last one."""

    def __init__(self, connection: Connection) -> None:
        self._connection, self._process, self._began = connection, os.getpid(), time.time_ns()
        self._own: dict[str, int | None] = {}  # by path: when this worker wrote it last
        self._last: str | None = None
        self._warned = False

    @contextlib.contextmanager
    def around_save(self, path: str) -> Iterator[None]:
        connection, path = self._connection, os.path.abspath(path)
        if looks := not connection.role.is_named and connection.had_peers and os.getpid() == self._process:
            self.check_last()
            self._check(path)
        yield
        self._own[path], self._last = _written_at(path), path if looks else None

    def check_last(self) -> None:
        """Another worker may have overwritten the file that this one has saved last."""
        if self._last is not None:
            self._check(self._last)

    def _check(self, path: str) -> None:
        written = _written_at(path)
        is_of_another = written is not None and (written != self._own[path] if path in self._own
                                                 else written > self._began)
        if is_of_another and not self._warned:
            self._warned = True
            self._connection.warn("FilesOverwritten", f"several workers save {path}, so it is that of whichever "
                                  "came last; save only on the chief: under grapevine.turn() or grapevine.due(), or in "
                                  "a callback if state.is_world_process_zero or trainer.is_global_zero")
