"""The messages and the exit of `grapevine submit`. The statuses are the same as those of `grapevine run`."""
from __future__ import annotations

import atexit
import os
import sys
import threading
from collections.abc import Callable, Sequence
from typing import NoReturn

SUCCEEDED, FAILED, BAD_INPUT, STOPPED = 0, 1, 2, 130
_MAX_LISTED = 10
# Held while a thread has files that it must remove, such as a private key or the lock of a kubeconfig.
TEMPORARY_FILES = threading.Lock()


class Problem(Exception):
    """An error that ends the command. The message gives the cause and how to fix it."""

    def __init__(self, message: str, exit_status: int = BAD_INPUT) -> None:
        super().__init__(message)
        self.exit_status = exit_status


def say(message: str) -> None:
    """Writes to standard error: standard output is for the pods' logs, and for what --detach and --dry-run print."""
    print(f"grapevine: {message}", file=sys.stderr, flush=True)


def listed(names: Sequence[str]) -> str:
    more = len(names) - _MAX_LISTED
    return ", ".join(names[:_MAX_LISTED]) + (f" and {more} more" if more > 0 else "")


def counted(count: int, noun: str) -> str:
    return f"{count} {noun}{'' if count == 1 else 's'}"


def size(count: int) -> str:
    return f"{count / 2**20:.1f} MiB" if count >= 2**20 else f"{-(-count // 2**10)} KiB"


def run_and_exit(command: Callable[[], int]) -> NoReturn:
    """Exits with the status that `command` returns. The command must flush its output.

    The threads that read from the cluster still run. They cannot be joined, since they may wait for a name server, a
    connection or a credential plugin. The exit handlers of the C library would free OpenSSL's global state while they
    use it, and the crash would replace the exit status.
    """
    status = FAILED
    # This runs after the handlers that packages register during the command, so these still remove their files.
    atexit.register(lambda: os._exit(status))
    try:
        status = command()
    finally:
        TEMPORARY_FILES.acquire()
    # After an interrupted print, Python would flush the rest: that blocks on a full pipe, and fails on a broken one.
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
    sys.exit(status)
