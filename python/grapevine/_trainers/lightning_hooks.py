"""The hooks that a Lightning script has for the start and end of a batch."""

import copy
import functools
from collections.abc import Callable
from typing import Any

from .._compat import changed
from .._compat import lightning as compat
from .repeats import Repeats

_START, _END = "on_train_batch_start", "on_train_batch_end"


class BatchHooks:
    """Calls them for the steps of other workers, with the last batch of this worker and its outputs."""

    def __init__(self, trainer: Any, warn: Callable[[str, str], None]) -> None:
        self._trainer, self._module, self._repeats = trainer, trainer.lightning_module, Repeats(warn)
        self._intercepted: set[int] = set()  # the id() of callbacks and of the module
        self._outputs: Any = None
        self._batch: Any = None
        self._own = True  # a call comes from Lightning
        self.has_batch = False

    def note_batch(self, outputs: Any, batch: Any) -> None:
        """They are kept only if a hook needs them."""
        self._repeats.note_batch()
        self.has_batch = bool(self._owners())
        self._outputs, self._batch = (outputs, batch) if self.has_batch else (None, None)

    def start(self, index: int) -> None:
        with compat.in_hook(self._module, _START):
            for each in self._owners():
                self._repeats.repeat(each, _START, functools.partial(self._hook(each, _START), self._batch, index))

    def end(self, index: int) -> None:
        with compat.in_hook(self._module, _END), changed(self, _own=False):
            for each in self._owners():
                if id(each) not in self._intercepted:  # Lightning's own call follows, and is a repeated one then
                    self._intercepted.add(id(each))
                    compat.intercept_hook(each, _END, functools.partial(self._call_end, each))
                outputs = copy.copy(self._outputs) if type(self._outputs) is dict else self._outputs
                self._hook(each, _END)(outputs, self._batch, index)

    def _call_end(self, owner: Any, hook: Callable[[], Any]) -> Any:
        return self._repeats.call(owner, _END, hook, self._own)

    def _hook(self, owner: Any, name: str) -> Callable[..., Any]:
        hook: Callable[..., Any] = getattr(owner, name)
        return hook if owner is self._module else functools.partial(hook, self._trainer, self._module)

    def _owners(self) -> list[Any]:
        """The callbacks and the module to which the script has given an `on_train_batch_end`."""
        return [each for each in (*self._trainer.callbacks, self._module)
                if not (getattr(each.on_train_batch_end, "__module__", None) or "").startswith(
                    ("lightning.", "pytorch_lightning.", "grapevine."))]
