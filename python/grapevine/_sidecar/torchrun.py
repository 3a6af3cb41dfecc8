"""What a member does differently under torchrun."""

from __future__ import annotations

import atexit
import json
import os
import pathlib
import time
from collections.abc import Callable

from .process import last_error


def has_started_this() -> bool:
    return "TORCHELASTIC_RUN_ID" in os.environ


def set_up() -> None:
    if has_started_this():
        os.register_at_fork(after_in_child=_leave_process_group)
        atexit.register(_record_error)


def _leave_process_group() -> None:
    """torchrun sends SIGTERM to the whole group. A loader whose process dies of it would fail the script."""
    os.setpgid(0, 0)


def start_loader_process(own: Callable[[int], None] | None, number: int) -> None:
    """A `worker_init_fn`, for processes that are not forked from the script."""
    _leave_process_group()
    if own is not None:
        own(number)


def _record_error() -> None:
    """For torchrun's summary, which is all of a failed pod's log that the job's events get."""
    file, error = os.environ.get("TORCHELASTIC_ERROR_FILE"), last_error()
    if file and error and pathlib.Path(file).parent.is_dir() and not os.path.exists(file):
        details = {"py_callstack": error, "timestamp": str(int(time.time()))}
        pathlib.Path(file).write_text(json.dumps({"message": {"message": error, "extraInfo": details}}))
