"""Ends the process while the threads that read from the cluster still run.

They cannot be joined, since they may wait for a name server, a connection or a credential plugin. The exit handlers of
the C library would free OpenSSL's global state while they use it, and the crash would replace the exit status.
"""

import atexit
import os
import sys
import threading
from collections.abc import Callable
from typing import NoReturn

from .terminal import FAILED

# Held while a thread has files that it must remove, such as a private key or the lock of a kubeconfig.
TEMPORARY_FILES = threading.Lock()


def run_and_exit(command: Callable[[], int]) -> NoReturn:
    """Exits with the status that `command` returns. The command must flush its output."""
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
