"""Warns if the script also trains weights that the job does not know."""

import weakref
from typing import Any

from .._data.batches import Batches
from .._sidecar.connection import Connection

_LASTING = 3  # batches with a step; an optimiser for one batch, as in meta-learning, keeps nothing


class OtherOptimizers:
    def __init__(self, connection: Connection, batches: Batches) -> None:
        self._connection, self._batches = connection, batches
        self._stepped_at: weakref.WeakKeyDictionary[Any, set[int]] = weakref.WeakKeyDictionary()

    def note_step(self, optimizer: Any) -> None:
        if not (self._batches.in_pass and self._connection.had_peers):
            return
        if len(batches := self._stepped_at.setdefault(optimizer, set())) < _LASTING:
            batches.add(self._batches.taken)
        if len(batches) == _LASTING:
            self._connection.warn("WeightsNotAveraged", f"another optimizer ({type(optimizer).__name__}) trains "
                                  "weights that belong to none of the job's models, so each worker has its own, and a "
                                  "new worker starts them again; if the result depends on them, pass their model and "
                                  "optimizer to join(), or let the Trainer's own optimizers train them")
