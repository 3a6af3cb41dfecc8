"""Keeps multiprocessing's fork server running when torchrun or Slurm send SIGTERM to all processes of a worker.

It starts the processes of a DataLoader, which exit when it does. The script would fail before it can leave the job.
"""

import multiprocessing
import signal


def outlive_sigterm() -> None:
    """Call it in the fork server. Its children inherit the handler, and die of the signal once they have started."""
    def on_sigterm(*_: object) -> None:
        if multiprocessing.parent_process() is not None:
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
            signal.raise_signal(signal.SIGTERM)

    signal.signal(signal.SIGTERM, on_sigterm)
