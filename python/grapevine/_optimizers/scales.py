"""What makes the mean of the workers' steps as long as a step of DDP.

DDP averages gradients, so a step of SGD is the mean of the workers' steps, as it is after an exchange. An optimiser
such as Adam divides by the gradient's size, which is smaller for the mean of n gradients: if a share s of the square is
signal, then by the factor sqrt(s + (1 - s) / n). So its rate is divided by that. Its decoupled weight decay is the same
in all workers, so averaging leaves that as it is.
"""
from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from .._compat.torch import compiled_graphs
from .signal_share import SignalShare
from .traits import Decay, traits_of

_POWERS = {"none": 0.0, "sqrt": 0.5, "linear": 1.0}
_STEPS_TO_DOUBLE = 50  # as in worker/builtin/optimizer/schedule.h
_SPREAD = (5**0.5 - 1) / 2  # the fractional parts of its multiples are spread evenly


class Scale(NamedTuple):
    """How an optimiser's settings differ from the script's during one step."""

    factor: float = 1.0  # of its learning rates
    decays: tuple[Decay, ...] = ()  # these are divided, so that the factor does not change their effect


def _rounded(factor: float, step: int) -> float:
    """Up or down to a power of sqrt(2), so that the mean over a few steps is the factor."""
    power = math.floor(2 * math.log2(factor))
    lower, upper = float(2 ** (power / 2)), float(2 ** ((power + 1) / 2))
    return upper if step * _SPREAD % 1 < (factor - lower) / (upper - lower) else lower


class _Normalizing:
    """An optimiser that divides by the gradient's size."""

    def __init__(self, optimizer: Any, decays: tuple[Decay, ...]) -> None:
        self.estimate = SignalShare(optimizer, frozenset(range(len(optimizer.param_groups))) - {
            each.group for each in decays})
        self.graphs: int | None = None  # that were compiled before this step
        self.has_compiled = False  # in a step, which may happen again for each new rate or decay
        self.share, self.is_rounded, self.steps = 1.0, False, 0  # as of the last `update`


class StepScales:
    """The `Scale` of each optimiser. Its user keeps `lr_scale` and `workers` up to date.

    Each step needs `note_gradients` before it, and `after_step` and `update` after it.
    """

    def __init__(self, optimizers: Sequence[Any] = (), world: int = 1, ramp: bool = False) -> None:
        """`world`: the number of workers for which the script's rates are meant."""
        self.lr_scale = "auto"
        self.workers = 1
        self.ramp = 1.0 if ramp else math.inf  # the most workers that the factor counts now
        self._world = world
        self._traits = {id(each): traits_of(each) for each in optimizers}
        self._normalizing = {id(each): _Normalizing(each, own.decays) for each in optimizers
                             if not (own := self._traits[id(each)]).like_sgd}
        # The optimisers that have a weight decay which could not be examined, and counts as decoupled.
        self.assumed = [each for each in optimizers if (own := self._traits[id(each)]).assumed
                        and any(decay.settings(each)[decay.name] for decay in own.decays)]

    def of(self, optimizer: Any) -> Scale:
        """For its next step. An explicit `lr_scale` acts as if the script had multiplied its rate."""
        if id(optimizer) not in self._traits:
            return Scale()
        workers = min(self.ramp, self.workers)
        if self.lr_scale != "auto" or (own := self._normalizing.get(id(optimizer))) is None:
            return Scale(self.factor(optimizer, workers))
        factor = self.factor(optimizer, workers, own.share)
        return Scale(_rounded(factor, own.steps) if own.is_rounded else factor, self._traits[id(optimizer)].decays)

    def factor(self, optimizer: Any, workers: float, share: float = 0.0) -> float:
        """`share`: that of the signal in the gradient's square."""
        if self.lr_scale != "auto":
            return float(workers ** _POWERS[self.lr_scale])
        if self._traits[id(optimizer)].like_sgd:  # the mean of fewer gradients has more noise
            return math.sqrt(min(workers / self._world, 1))
        return math.sqrt(workers / (1 + share * (workers - 1)))

    @property
    def _measures(self) -> bool:
        return self.lr_scale == "auto" and self.workers > 1

    def note_gradients(self, optimizer: Any) -> None:
        """It is about to use them."""
        if self._measures and (own := self._normalizing.get(id(optimizer))):
            own.estimate.note_gradients()
            own.graphs = compiled_graphs()

    def after_step(self, optimizer: Any) -> None:
        if (own := self._normalizing.get(id(optimizer))) and own.graphs is not None:
            own.has_compiled |= compiled_graphs() > own.graphs
            own.graphs = None
            own.estimate.after_step()

    def update(self, agree: Callable[[Any], Any] = lambda value: value) -> None:
        """Until this call, `of` gives the scale of the last step. `agree` gives all ranks the value of the first."""
        if not (self._measures and (everyone := self._normalizing.values())):
            return
        found = agree([(each.estimate.value, each.has_compiled) for each in everyone])
        for each, (share, has_compiled) in zip(everyone, found, strict=True):
            each.share, each.is_rounded, each.steps = share, has_compiled, each.estimate.steps

    def forget_gradients(self) -> None:
        """The optimisers have been reset."""
        for each in self._normalizing.values():
            each.estimate.forget()

    def advance_ramp(self) -> None:
        """Once in each iteration."""
        if self.ramp < math.inf:
            self.ramp = min(self.ramp * 2 ** (1 / _STEPS_TO_DOUBLE), max(self.workers, 1))
