"""A check for optimiser steps that the script has not reported."""
from __future__ import annotations

import gc
from collections.abc import Callable

import torch

from .._compat import shards
from .._types import Unsupported

_BATCHES = 25  # without a step, between two checks of the weights
_CHECKS = 2  # in a row that find a change; a single one may come from a script that loads weights


class UnreportedSteps:
    """Detects weights that keep changing while no step is reported, as when a CUDA graph replays the step.

    The number of batches alone says nothing, since a script may accumulate the gradients of any number, and a
    GradScaler skips steps. Nor can the capture be relied on: it may come before `join`.
    """

    def __init__(self, optimizers: list[torch.optim.Optimizer], warn: Callable[[str, str], None]) -> None:
        self._optimizers, self._warn = optimizers, warn
        self._batches = 0  # since the last step
        self._norms: list[float] = []  # of the trained tensors, at the last check
        self._uses = 0  # of the shared buffer, at the last check
        self._changes = 0  # checks in a row that have found one
        self._reported = False  # after which it no longer waits for a GPU to measure

    def note_step(self) -> None:
        self._batches, self._norms = 0, []

    def note_batch(self, uses: int) -> None:
        """`uses`: see `SharedBuffer.uses`. Changes from other workers do not count."""
        self._batches += 1
        if self._batches % _BATCHES or self._reported:
            return
        before, self._norms = self._norms, self._measure()
        changed = sum(old != new for old, new in zip(before, self._norms, strict=False))
        # A forward pass may change a few tensors, as an embedding with max_norm does.
        self._changes = self._changes + 1 if uses == self._uses and 2 * changed > len(self._norms) else 0
        self._uses = uses
        if self._changes == _CHECKS:
            self._report()

    def _measure(self) -> list[float]:
        parts = [shards.local(each) for optimizer in self._optimizers for group in optimizer.param_groups
                 for each in group["params"] if each.requires_grad]
        # In 16 bits a norm would hide small changes.
        return [part.norm(dtype=torch.promote_types(part.dtype, torch.float32)).nan_to_num().item()
                for part in parts if part.numel()]

    def _report(self) -> None:
        found = "the weights keep changing, but optimizer.step() does not run, so this worker does not exchange them"
        if any(issubclass(type(each), torch.cuda.CUDAGraph) for each in gc.get_objects()):
            raise Unsupported(f"{found}; call grapevine.stepped() after each replay of a CUDA graph with a step")
        self._reported = True
        self._warn("StepsNotReported", f"{found}; call grapevine.stepped() after each update of the weights")
