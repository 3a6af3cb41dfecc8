"""Shields a DataLoader's processes from the SIGTERM that is meant for the script.

torchrun sends it to the whole process group, and Slurm to every process of a step. A loader's process that died of it
would make the script fail before it can leave the job.
"""
from __future__ import annotations

import functools
import os
import signal
import threading
from collections.abc import Callable
from typing import Any

from torch.utils.data import DataLoader

from .._compat import patch
from .._sidecar.process import under_torchrun


def shield_all_loaders() -> None:
    """For loaders that this package never gets, such as those of validation sets."""
    if under_torchrun():
        os.register_at_fork(after_in_child=os.setpgrp)
    elif "SLURM_JOB_ID" not in os.environ:
        return
    iterate = DataLoader.__iter__

    def iterate_shielded(loader: DataLoader[Any]) -> Any:
        own = loader.worker_init_fn
        if loader.num_workers == 0 or getattr(own, "func", None) is _start_process:
            return iterate(loader)
        loader.worker_init_fn = functools.partial(_start_process, os.getpid(), own)
        try:
            return iterate(loader)
        finally:
            loader.worker_init_fn = own  # frameworks copy it to the loaders that they make

    patch(DataLoader, "__iter__", iterate_shielded)


def shield(loader: Any) -> None:
    if loader.num_workers > 0 and (under_torchrun() or "SLURM_JOB_ID" in os.environ):
        patch(loader, "worker_init_fn", functools.partial(_start_process, os.getpid(), loader.worker_init_fn))


def _start_process(script: int, own: Callable[[int], None] | None, number: int) -> None:
    if under_torchrun():
        os.setpgrp()
    if "SLURM_JOB_ID" in os.environ:
        signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})  # also for the threads that follow
        threading.Thread(target=_exit_on_sigterm_from, args=(script,), daemon=True).start()
    if own is not None:
        own(number)


def _exit_on_sigterm_from(script: int) -> None:
    while signal.sigwaitinfo({signal.SIGTERM}).si_pid != script:
        pass
    os._exit(0)
