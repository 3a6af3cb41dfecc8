"""Messages and exit statuses of `grapevine submit`. The statuses are the same as those of `grapevine run`."""

import sys
from collections.abc import Sequence

SUCCEEDED, FAILED, BAD_INPUT, STOPPED = 0, 1, 2, 130
_MAX_LISTED = 10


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
