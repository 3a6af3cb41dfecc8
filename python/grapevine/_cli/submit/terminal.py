"""What `grapevine submit` tells its user, and its exit statuses, which are those of `grapevine run`."""

import sys
from collections.abc import Sequence

SUCCEEDED, FAILED, BAD_INPUT, STOPPED = 0, 1, 2, 130
_MOST_NAMED = 10


class Problem(Exception):
    """Ends the command. The message names the cause and the remedy."""

    def __init__(self, message: str, exit_status: int = BAD_INPUT) -> None:
        super().__init__(message)
        self.exit_status = exit_status


def say(message: str) -> None:
    """Writes to standard error: standard output has only what the pods print."""
    print(f"grapevine: {message}", file=sys.stderr, flush=True)


def listed(names: Sequence[str]) -> str:
    more = len(names) - _MOST_NAMED
    return ", ".join(names[:_MOST_NAMED]) + (f" and {more} more" if more > 0 else "")


def counted(count: int, noun: str) -> str:
    return f"{count} {noun}{'' if count == 1 else 's'}"


def size(count: int) -> str:
    return f"{count / 2**20:.1f} MiB" if count >= 2**20 else f"{-(-count // 2**10)} KiB"
