"""Shields a DataLoader's processes from the SIGTERM that is meant for the script.

torchrun sends it to the whole process group, and Slurm and a shutdown to every process. A loader's process that died of
it would make the script fail before it can leave the job. So such a process exits only for the script's own SIGTERM.
"""
from __future__ import annotations

import functools
import os
import signal
import threading
from collections.abc import Callable
from typing import Any

from torch.utils.data import DataLoader

from .._compat import changed, patch
from .._compat.files import not_intercepted
from .randomness import SEEDING


def shield_all_loaders() -> None:
    """Also those that this package never gets, such as those of validation sets."""
    iterate = DataLoader.__iter__

    def iterate_shielded(loader: DataLoader[Any]) -> Any:
        if loader.num_workers == 0:
            return iterate(loader)
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})  # which the processes begin with
        try:
            # Frameworks copy the script's own function, which is often one that sets a seed.
            with changed(loader, worker_init_fn=_shielded(loader.worker_init_fn)), not_intercepted(SEEDING):
                return iterate(loader)
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)

    patch(DataLoader, "__iter__", iterate_shielded)


def shield(loader: Any) -> None:
    """For a subclass that starts its processes by itself."""
    if loader.num_workers > 0:
        patch(loader, "worker_init_fn", _shielded(loader.worker_init_fn))


def _shielded(own: Callable[[int], None] | None) -> Callable[[int], None] | None:
    return own if getattr(own, "func", None) is _start_process else functools.partial(_start_process, os.getpid(), own)


def _start_process(script: int, own: Callable[[int], None] | None, number: int) -> None:
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})  # also for the threads that follow
    threading.Thread(target=_exit_on_sigterm_from, args=(script,), daemon=True).start()
    if own is not None:
        own(number)


def _exit_on_sigterm_from(script: int) -> None:
    while signal.sigwaitinfo({signal.SIGTERM}).si_pid != script:
        pass
    os._exit(0)
