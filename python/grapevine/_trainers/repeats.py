"""Calls of the script's callbacks for the steps of other workers."""

from collections.abc import Callable
from typing import Any


class Repeats:
    """After one batch, a callback is called once for each step that the job has made meanwhile.

    Its first call may use up what the batch has left for it. So one that raises an error in a further call is from then
    on called once for each batch.
    """

    def __init__(self, warn: Callable[[str, str], None]) -> None:
        self._warn = warn
        self._ended: set[int] | None = None  # the id() of the callbacks that have had their call for the last batch
        self._failed: set[int] = set()

    def note_batch(self) -> None:
        """This worker has trained on a batch, and each callback may have one more call for that."""
        self._ended = set()

    def end(self, callback: Any, hook: Callable[[], Any]) -> Any:
        """Calls its hook for the end of a step."""
        if self._ended is None or id(callback) in self._ended:
            return self.repeat(callback, hook)
        self._ended.add(id(callback))
        return hook()

    def repeat(self, callback: Any, hook: Callable[[], Any]) -> Any:
        """Calls one of its hooks that has had its call for the last batch. None if that has not returned."""
        if id(callback) in self._failed:
            return None
        try:
            return hook()
        except Exception as error:  # any error of the script's own code
            self._failed.add(id(callback))
            self._warn("CallbackNotRepeated", f"{type(callback).__name__} has raised {error!r} when it was called for "
                       "a step of another worker, so from now on it is called only for this worker's steps; a test "
                       "such as global_step % k == 0 then misses some")
            return None
