"""What makes the mean of the workers' steps as long as a step of DDP.

DDP averages gradients, so a step of SGD is the mean of the workers' steps, as it is after an exchange. An optimiser
such as Adam scales that mean up again, by the square root of their number. Its decoupled weight decay is the same in
all workers, so averaging leaves that as it is.
"""
from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Any, NamedTuple

from .traits import Decay, traits_of

_POWERS = {"none": 0.0, "sqrt": 0.5, "linear": 1.0}
_STEPS_TO_DOUBLE = 50  # as in worker/builtin/optimizer/schedule.h


class Scale(NamedTuple):
    """How an optimiser's settings differ from the script's during one step."""

    factor: float = 1.0  # of its learning rates
    decays: tuple[Decay, ...] = ()  # these are divided, so that the factor does not change their effect


class StepScales:
    """The `Scale` of each optimiser. Its user keeps `lr_scale` and `workers` up to date."""

    def __init__(self, optimizers: Sequence[Any] = (), world: int = 1, ramp: bool = False) -> None:
        """`world`: the number of workers for which the script's rates are meant."""
        self.lr_scale = "auto"
        self.workers = 1
        self.ramp = 1.0 if ramp else math.inf  # the most workers that the factor counts now
        self._world = world
        self._traits = {id(each): traits_of(each) for each in optimizers}
        # The optimisers that have a weight decay which could not be examined, and counts as decoupled.
        self.assumed = [each for each in optimizers if (own := self._traits[id(each)]).assumed
                        and any(decay.settings(each)[decay.name] for decay in own.decays)]

    def of(self, optimizer: Any) -> Scale:
        """For its next step. An explicit `lr_scale` acts as if the script had multiplied its rate."""
        if id(optimizer) not in self._traits:
            return Scale()
        decays = self._traits[id(optimizer)].decays if self.lr_scale == "auto" else ()
        return Scale(self.factor(optimizer, min(self.ramp, self.workers)), decays)

    def factor(self, optimizer: Any, workers: float) -> float:
        if self.lr_scale != "auto":
            return float(workers ** _POWERS[self.lr_scale])
        if self._traits[id(optimizer)].like_sgd:  # the mean of fewer gradients has more noise
            return math.sqrt(min(workers / self._world, 1))
        return math.sqrt(workers)

    def advance_ramp(self) -> None:
        """Once in each iteration."""
        if self.ramp < math.inf:
            self.ramp = min(self.ramp * 2 ** (1 / _STEPS_TO_DOUBLE), max(self.workers, 1))
