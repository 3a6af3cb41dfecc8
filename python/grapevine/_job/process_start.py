"""What is done to a process of a job before its script runs."""
from __future__ import annotations

import functools
import multiprocessing.util
import os
import signal
import sys

from .._compat import after_import
from .._compat.streams import seed_streams

_SEED_FUNCTIONS = {"random": "seed", "numpy.random": "seed", "torch": "manual_seed"}


def seed_alike() -> None:
    """Seeds the global random generators alike in all workers, before the script can use or seed them.

    The ranks of a worker get different seeds. Other child processes get none, or they would all draw alike.
    """
    rank = os.environ.get("RANK") or os.environ.get("LOCAL_RANK") or ""
    if os.environ.get("GRAPEVINE_SEEDED") == f"rank {rank}":
        return
    os.environ["GRAPEVINE_SEEDED"] = f"rank {rank}"
    seed = int(os.environ["GRAPEVINE_SEED"]) + int(rank if rank.isdigit() else 0)
    for module in _SEED_FUNCTIONS.keys() - sys.modules.keys():
        after_import(module, functools.partial(_seed, module, seed))
    after_import("datasets.iterable_dataset", functools.partial(seed_streams, int(os.environ["GRAPEVINE_SEED"])))


def _seed(module: str, seed: int) -> None:
    getattr(sys.modules[module], _SEED_FUNCTIONS[module])(seed)


def outlive_sigterm() -> None:
    """Keeps multiprocessing's fork server running when all processes of a worker get SIGTERM.

    It starts the processes of a DataLoader, which exit when it does. The script would fail before it can leave the job.
    Those processes get the signal once they have started, and only in their main thread.
    """
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
    multiprocessing.util.register_after_fork(signal, _unblock)


def _unblock(_: object) -> None:
    """A signal that came while the child started counts only if its parent has sent it."""
    pending, parent = signal.sigtimedwait({signal.SIGTERM}, 0), multiprocessing.parent_process()
    signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGTERM})
    if pending and parent and pending.si_pid == parent.pid:
        signal.raise_signal(signal.SIGTERM)
