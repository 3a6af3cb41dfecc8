"""Warnings for a loop that counts steps, orders batches or trains weights differently from the job."""

import weakref
from collections.abc import Callable
from typing import Any

from .._compat.datasets import selection_of
from .._data.batches import Batches
from .._sidecar.connection import Connection
from .script_chief import ScriptChief

_ODD_STEPS = 3  # in a row; a GradScaler skips single steps


class OrderCheck:
    """Warns if a sequence of batches, which workers divide by index, differs from the chief's in the same epoch."""

    def __init__(self, sequence: Any, chief: ScriptChief, warn: Callable[[str, str], None]) -> None:
        self._sequence, self._chief, self._warn = sequence, chief, warn
        self._digests: dict[int, int] = {}  # by epoch

    def check(self, epoch: int) -> None:
        chief, digests = self._chief, self._digests
        if epoch not in digests:
            digests[epoch] = selection_of(self._sequence).with_floats
        if chief.active:
            chief.note_order(epoch, digests[epoch])
        elif chief.order is not None and digests.get(chief.order[0]) not in (None, chief.order[1]):
            self._warn("DatasetsDiffer", "workers have other batches or another order of them in the sequence passed "
                       "to share(), so some are repeated and others left out; to shuffle a list in each epoch, write "
                       "`batches[:] = random.Random(epoch).sample(original, len(original))`")


class AccumulationCheck:
    """Warns once if the script relies on the job's step, and has other batches in a step than it has declared."""

    def __init__(self, batches: Batches, declared: int, warn: Callable[[str, str], None]) -> None:
        self._batches, self._declared, self._warn = batches, declared, warn
        self._taken = 0  # by the last step
        self._size = self._times = 0  # the batches in the last step, and how many steps in a row had so many
        self._pass = 0

    def note_step(self, step_is_used: bool) -> None:
        batches = self._batches
        size, self._taken = batches.taken - self._taken, batches.taken
        if size == 0:  # that of another optimiser
            return
        self._times = self._times + 1 if (size, batches.passes) == (self._size, self._pass) else 1
        self._size, self._pass = size, batches.passes
        if step_is_used and size != self._declared and self._times >= _ODD_STEPS:
            self._warn("AccumulationNotDeclared", f"the script makes a step every {size} batches, but the job counts "
                       f"one every {self._declared} for max_steps, due() and status().step; write "
                       f"`grapevine.epochs(..., accumulate={size})`")


class OtherOptimizers:
    """Warns if the script also trains weights that the job does not know."""

    _LASTING = 3  # batches with a step; an optimiser for one batch, as in meta-learning, keeps nothing

    def __init__(self, connection: Connection, batches: Batches) -> None:
        self._connection, self._batches = connection, batches
        self._stepped_at: weakref.WeakKeyDictionary[Any, set[int]] = weakref.WeakKeyDictionary()

    def note_step(self, optimizer: Any) -> None:
        if not (self._batches.in_pass and self._connection.had_peers):
            return
        if len(batches := self._stepped_at.setdefault(optimizer, set())) < self._LASTING:
            batches.add(self._batches.taken)
        if len(batches) == self._LASTING:
            self._connection.warn("WeightsNotAveraged", f"another optimizer ({type(optimizer).__name__}) trains "
                                  "weights that belong to none of the job's models, so each worker has its own, and a "
                                  "new worker starts them again; if the result depends on them, pass their model and "
                                  "optimizer to join(), or let the Trainer's own optimizers train them")
