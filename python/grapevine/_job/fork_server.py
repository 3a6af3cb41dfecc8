"""Keeps multiprocessing's fork server running when torchrun or Slurm send SIGTERM to all processes of a worker.

It starts the processes of a DataLoader, which exit when it does. The script would fail before it can leave the job.
"""

import multiprocessing.util
import signal


def outlive_sigterm() -> None:
    """Call it in the fork server. Its children get the signal once they have started, and only in their main thread."""
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
    multiprocessing.util.register_after_fork(signal, _unblock)


def _unblock(_: object) -> None:
    """A signal that came while the child started counts only if its parent has sent it."""
    pending, parent = signal.sigtimedwait({signal.SIGTERM}, 0), multiprocessing.parent_process()
    signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGTERM})
    if pending and parent and pending.si_pid == parent.pid:
        signal.raise_signal(signal.SIGTERM)
