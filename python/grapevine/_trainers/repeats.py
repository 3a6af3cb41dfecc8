"""Calls of the script's callbacks for the steps of other workers."""

import sys
from collections.abc import Callable
from typing import Any

# What code raises that finds a value gone or a list empty. A script that wants to stop has errors of its own.
_USED_UP = (AttributeError, IndexError, KeyError, RuntimeError, TypeError, ValueError, ZeroDivisionError)


class Repeats:
    """After one batch, a hook is called once for each step that the job has made meanwhile.

    Its first call may use up what the batch has left for it. One that then fails in a further call gets only the last
    call for each batch from then on.
    """

    def __init__(self, warn: Callable[[str, str], None]) -> None:
        self._warn = warn
        self._called: set[tuple[int, str]] | None = None  # since the last batch: the id() of callbacks, and their hooks
        self._failed: set[tuple[int, str]] = set()

    def note_batch(self) -> None:
        """This worker has trained on a batch."""
        self._called = set()

    def call(self, callback: Any, name: str, hook: Callable[[], Any], own: bool) -> Any:
        """`own`: it is the call that the framework makes for the batch. None if the hook has not returned."""
        key = id(callback), name
        if key in self._failed and not own:
            return None
        if self._called is None or key in self._called:
            return self.repeat(callback, name, hook)
        self._called.add(key)
        return hook()

    def repeat(self, callback: Any, name: str, hook: Callable[[], Any]) -> Any:
        """For a hook that has had its call for the last batch."""
        if (key := (id(callback), name)) in self._failed:
            return None
        try:
            return hook()
        except _USED_UP as error:
            if type(error).__module__.partition(".")[0] not in sys.stdlib_module_names:
                raise
            self._failed.add(key)
            self._warn("CallbackNotRepeated", f"{type(callback).__name__}.{name} has raised {error!r} when it was "
                       "called for a step of another worker, so from now on it is called only for this worker's steps; "
                       "a test such as global_step % k == 0 then misses some")
            return None
