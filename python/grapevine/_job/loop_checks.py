"""Warnings for a loop over epochs that counts steps differently from the job."""

import gc
import warnings
from typing import Any

import torch
from torch.optim.lr_scheduler import LRScheduler, ReduceLROnPlateau
from torch.optim.optimizer import register_optimizer_step_pre_hook

from .._compat import until_job_ends
from .._compat.wrappers import unwrap
from .._data.batches import Batches

_ODD_STEPS = 3  # in a row; a GradScaler skips single steps


def _rates(optimizer: torch.optim.Optimizer) -> list[float]:
    """Except those on a GPU, which would have to be waited for."""
    rates = (group["lr"] for group in optimizer.param_groups)
    return [float(rate) for rate in rates if not isinstance(rate, torch.Tensor) or rate.is_cpu]


class RateCheck:
    """Warns once if the script changes a rate between two steps of an epoch, and no scheduler has made a step."""

    def __init__(self, batches: Batches) -> None:
        self._batches = batches
        self._enabled = False
        self._last: dict[int, tuple[int, list[float]]] = {}  # by the optimiser's id(): pass and rates of its last step
        self._schedulers: dict[int, list[tuple[Any, int]]] = {}  # the same: with their steps at the last change

    def start(self) -> None:
        self._enabled = True
        # A global hook runs before the optimiser's own, which scale the rates.
        until_job_ends(register_optimizer_step_pre_hook(lambda optimizer, *_: self._check(optimizer)))

    def stop(self) -> None:
        """The script has asked for the job's step."""
        self._enabled = False

    def note_step(self, optimizer: torch.optim.Optimizer) -> None:
        if self._enabled:
            self._last[id(optimizer)] = self._batches.passes, _rates(optimizer)

    def go_back(self) -> None:
        """The job resumes from a checkpoint, with its rates."""
        self._last.clear()

    def _check(self, optimizer: torch.optim.Optimizer) -> None:
        if not (self._enabled and self._batches.in_pass and id(optimizer) in self._last):
            return
        passes, rates = self._last[id(optimizer)]
        if passes != self._batches.passes or rates == _rates(optimizer) or self._was_scheduled(optimizer):
            return
        self._enabled = False
        warnings.warn("the script changes the learning rate during an epoch without asking for the job's step, and a "
                      "counter of its own has only this worker's steps; compute the rate from "
                      "`step = grapevine.status().step`", stacklevel=1)

    def _was_scheduled(self, optimizer: torch.optim.Optimizer) -> bool:
        """Whether a scheduler is new, or has made a step, since the rate last changed."""
        known = self._schedulers.get(id(optimizer), [])
        schedulers = [each for each, _ in known]
        if not (stepped := any(getattr(each, "last_epoch", 0) != steps for each, steps in known)):
            # The script need not pass its schedulers to join().
            schedulers = [each for each in gc.get_objects() if issubclass(type(each), (LRScheduler, ReduceLROnPlateau))
                          and unwrap(getattr(each, "optimizer", None)) is optimizer]
        self._schedulers[id(optimizer)] = [(each, getattr(each, "last_epoch", 0)) for each in schedulers]
        return stepped or len(schedulers) > len(known)


class AccumulationCheck:
    """Warns once if the script relies on the job's step, and has other batches in a step than it has declared."""

    def __init__(self, batches: Batches, declared: int) -> None:
        self._batches, self._declared = batches, declared
        self._taken = 0  # by the last step
        self._size = self._times = 0  # the batches in the last step, and how many steps in a row had so many
        self._pass = 0
        self._warned = False

    def note_step(self, step_is_used: bool) -> None:
        batches = self._batches
        size, self._taken = batches.taken - self._taken, batches.taken
        if size == 0:  # that of another optimiser
            return
        self._times = self._times + 1 if (size, batches.passes) == (self._size, self._pass) else 1
        self._size, self._pass = size, batches.passes
        if step_is_used and size != self._declared and self._times >= _ODD_STEPS and not self._warned:
            self._warned = True
            warnings.warn(f"the script makes a step every {size} batches, but the job counts one every "
                          f"{self._declared} for max_steps, due() and status().step; write "
                          f"`grapevine.epochs(..., accumulate={size})`", stacklevel=1)
