"""The package's calls in a job. This file chooses between them and the standalone ones, and imports no PyTorch."""
from __future__ import annotations

import os
import sys
from collections.abc import Callable
from typing import TYPE_CHECKING

from .._types import Unsupported

if TYPE_CHECKING:
    from .._standalone import Standalone
    from .late_start import LateStart
    from .preparation import Preparation
    from .shown_world_size import ShownWorldSize
    from .worker import Worker

automatic = False  # `python -m grapevine` has started this process or an ancestor, so every Trainer gets a callback
_current: Standalone | Worker | None = None
_late_start: LateStart | None = None
_preparation: Preparation | None = None
_shown_world_size: ShownWorldSize | None = None


def _in_job() -> bool:
    """Whether a job has started this process. A child of the process that has connected is no further worker."""
    pod, _, pid = os.environ.get("GRAPEVINE_CONNECTED", "").rpartition("/")
    is_child = pid not in ("", str(os.getpid())) and pod == os.environ.get("GRAPEVINE_POD_UID", "")
    return bool(os.environ.get("GRAPEVINE_HUB")) and not is_child


def _is_fork_server() -> bool:
    """Whether this is multiprocessing's, or a child of it that has yet to start."""
    import multiprocessing

    has_command = "from multiprocessing.forkserver import main;" in " ".join(sys.orig_argv)
    return has_command and multiprocessing.parent_process() is None


def check_knows_job() -> None:
    """A loader's process that was not forked from the script has no status of the job."""
    if "GRAPEVINE_HUB" not in os.environ:
        return
    from torch.utils.data import get_worker_info

    from .worker import Worker

    if get_worker_info() is not None and not isinstance(_current, Worker):
        raise Unsupported("status() is unknown in this process of a DataLoader; call it in the script, and give the "
                          "value to the dataset")


def keeps_files() -> bool:
    return os.environ.get("GRAPEVINE_KEEP_FILES") != "0"


def prepare_script() -> None:
    """Before it runs. See process_start.py, preparation.py, late_start.py and shown_world_size.py."""
    global _late_start, _preparation, _shown_world_size
    if "GRAPEVINE_HUB" not in os.environ:
        return
    from .process_start import outlive_sigterm, seed_alike

    if in_fork_server := _is_fork_server():
        outlive_sigterm()
    if _in_job() and "GRAPEVINE_SEED" in os.environ:
        seed_alike()
    if (_in_job() or in_fork_server) and "GRAPEVINE_JOB_FOLDER" in os.environ and keeps_files():
        from .late_start import LateStart  # only now: it imports `random`, which is seeded at its import
        from .preparation import Preparation

        _late_start = LateStart(in_fork_server)
        _preparation = None if in_fork_server else Preparation()
    if _in_job() and (workers := int(os.environ.get("GRAPEVINE_WORLD_SIZE") or 1)) > 1:
        from .shown_world_size import ShownWorldSize

        _shown_world_size = ShownWorldSize(workers, lambda: automatic or "grapevine.transformers" in sys.modules)


def check_world_size(has_framework: bool) -> None:
    """When the script joins: raises if it has got a wrong one."""
    if _shown_world_size is not None:
        _shown_world_size.join(has_framework)


def warn_of_length(warn: Callable[[str, str], None]) -> None:
    if _shown_world_size is not None:
        _shown_world_size.warn_of_length(warn)


def note_loop() -> None:
    if _preparation is not None:
        _preparation.end()


def note_first_batch() -> None:
    from .outputs import add_mark

    if _late_start is not None:
        _late_start.end()
    add_mark()


def saved_before_first_batch() -> dict[str, int | None]:
    """By path: when this process saved a model to it."""
    return {} if _late_start is None else dict(_late_start.saved)


def _connect() -> Worker:
    from . import launcher
    from .worker import Worker

    launcher.check_no_result()
    launcher.restore_sigterm()
    worker = Worker()
    launcher.register(worker.connection.group.ranks.size)
    os.environ["GRAPEVINE_CONNECTED"] = f"{os.environ.get('GRAPEVINE_POD_UID', '')}/{os.getpid()}"
    return worker


def current() -> Standalone | Worker:
    """The object that carries out the calls in this process. In a job, the first call starts the sidecar."""
    global _current
    if _current is None:
        from .._standalone import Standalone

        _current = _connect() if _in_job() else Standalone()
    return _current


def can_join() -> bool:
    """Whether a job has started this process, and the script has not joined it yet."""
    return _in_job() and (_current is None or not _current.joined)
