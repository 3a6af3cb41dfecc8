"""Shields a DataLoader's processes from the SIGTERM that is meant for the script.

torchrun sends it to the whole process group, and Slurm to every process of a step. A loader's process that died of it
would make the script fail before it can leave the job.
"""

import functools
import os
import signal
import threading
from collections.abc import Callable
from typing import Any

from .._compat import patch
from .._sidecar.process import under_torchrun


def shield_forks() -> None:
    """For all loaders whose processes are forked, also those of validation sets."""
    if under_torchrun():
        os.register_at_fork(after_in_child=os.setpgrp)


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
