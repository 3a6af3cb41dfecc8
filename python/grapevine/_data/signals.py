"""Slurm sends its notice, SIGTERM, to every process of a step. A loader's process that dies of it would fail the script
before it can leave in order."""

from __future__ import annotations

import functools
import os
import signal
import threading
from collections.abc import Callable
from typing import Any


def shield(loader: Any) -> None:
    """Under Slurm, only the script can end the processes of this DataLoader."""
    if "SLURM_JOB_ID" in os.environ and loader.num_workers > 0:
        loader.worker_init_fn = functools.partial(_start_process, os.getpid(), loader.worker_init_fn)


def _start_process(script: int, own: Callable[[int], None] | None, number: int) -> None:
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})  # also for the threads that follow
    threading.Thread(target=_obey, args=(script,), daemon=True).start()
    if own is not None:
        own(number)


def _obey(script: int) -> None:
    while signal.sigwaitinfo({signal.SIGTERM}).si_pid != script:
        pass
    os._exit(0)
