"""What the sidecar needs to know about the steps in an update to judge it: see worker/train/update_guard.h."""
from __future__ import annotations

import math
from collections.abc import Callable
from typing import Any, NamedTuple

import torch

from .._compat import shards
from .._sidecar.protocol import Message
from .scales import Scale
from .small_copy import parameters

_JUMP = 4.0  # a rate that grows by more than this factor in one step
_MOST_STEP = 10.0  # of Adam and RMSprop for one weight, as a multiple of the learning rate
_SAMPLED_TENSORS, _SAMPLED_ELEMENTS = 3, 256


def rate_of(group: dict[str, Any]) -> float | None:
    """None for an optimiser that chooses the learning rate itself."""
    return None if group.get("lr") is None else float(group["lr"])


def _number(group: dict[str, Any], name: str) -> float:
    return value if isinstance(value := group.get(name), (int, float)) else 0.0


def _divides_by_gradient(group: dict[str, Any]) -> bool:
    return "betas" in group or "alpha" in group and "eps" in group


class Factors(NamedTuple):
    """By which a step has multiplied the effects of a parameter group's settings."""

    rate: float
    decay: float


class StepRates:
    """Sums the learning rates of steps, and notices when earlier updates stop being a measure for the next ones.

    That is when a parameter is trained for the first time, or the rate of a parameter group jumps up.
    """

    def __init__(self, optimizers: list[torch.optim.Optimizer]) -> None:
        self._optimizers = optimizers
        self._rates: dict[int, float] = {}  # by group: its last one above 0
        self._untrained: dict[int, list[torch.Tensor]] = {}  # by group: parameters that have had no gradient
        self._steps = 0
        self._sum = self._decay = self._bound = 0.0
        self._elements: dict[int, int] = {}  # by group
        self._changed = False

    def note_step(self, scale_of: Callable[[Any], Scale]) -> None:
        """`scale_of`: gives that of an optimiser during the step."""
        self._add([group for each in self._optimizers for group in each.param_groups], self._factors(scale_of))

    def _factors(self, scale_of: Callable[[Any], Scale]) -> list[Factors]:
        """By group."""
        found = []
        for optimizer in self._optimizers:
            factor, decays = scale_of(optimizer)
            divided = {each.group for each in decays if each.name == "weight_decay"}
            found += [Factors(factor, 1.0 if at in divided else factor) for at in range(len(optimizer.param_groups))]
        return found

    def _add(self, groups: list[dict[str, Any]], factors: list[Factors], thawed: list[bool] | None = None) -> None:
        """`thawed`: for an earlier step, what `_thaws` has returned then for each group."""
        self._steps += 1
        largest, decay, squares, changed = 0.0, 0.0, 0.0, False
        for number, (group, factor) in enumerate(zip(groups, factors, strict=True)):
            if not (rate := 1.0 if (own := rate_of(group)) is None else own) > 0:
                continue
            largest = max(largest, factor.rate * rate)
            if own is not None:
                shrinks = factor.decay * rate * _number(group, "weight_decay")
                decay = max(decay, shrinks / max(1 - _number(group, "momentum"), 0.01))
            if own is not None and _divides_by_gradient(group):
                if number not in self._elements:
                    self._elements[number] = sum(each.numel() for each in group["params"] if each.requires_grad)
                squares += self._elements[number] * (factor.rate * rate) ** 2
            changed |= rate > _JUMP * self._rates.get(number, 0.0)
            self._rates[number] = rate
            changed |= self._thaws(number, group) if thawed is None else thawed[number]
        self._changed |= changed and self._steps > len(self._optimizers)  # a first step has nothing to differ from
        self._sum += largest
        self._decay += decay
        self._bound += _MOST_STEP * math.sqrt(squares)

    def _thaws(self, number: int, group: dict[str, Any]) -> bool:
        """Whether one of its parameters has a gradient for the first time."""
        if not (before := self._untrained.get(number, group["params"])):
            return False
        self._untrained[number] = [each for each in before if each.grad is None]
        return len(self._untrained[number]) < len(before)

    def take(self) -> None:
        """Before the weights are copied for the sidecar. Once that has finished, `report` has all steps until now."""

    def first_rate(self) -> float | None:
        """That of the first group, which the job shows."""
        return rate_of(self._optimizers[0].param_groups[0])

    def report(self) -> Message:
        """What has happened since the last call."""
        report = {"rate_sum": self._sum, "decay_sum": self._decay, "bound_sum": self._bound,
                  "training_changed": self._changed}
        if not math.isfinite(self._sum + self._decay + self._bound):
            report = {name: each for name, each in report.items() if math.isfinite(each)}
        self._sum = self._decay = self._bound = 0.0
        self._changed = False
        return report


class _Sample:
    """Some neighbouring elements of a parameter, and the sum of what steps have added to them."""

    def __init__(self, parameter: torch.Tensor) -> None:
        self._parameter = parameter
        self._find()
        self.sum = torch.zeros_like(self.view, dtype=torch.float32)

    def _find(self) -> None:
        part = shards.local(self._parameter)
        count = min(part.numel(), _SAMPLED_ELEMENTS)
        self._address = part.data_ptr()
        self.view = part.as_strided((count,), (1,), part.storage_offset() + (part.numel() - count) // 2)

    def restart(self) -> None:
        """The script may have moved the parameter."""
        if shards.local(self._parameter).data_ptr() != self._address:
            self._find()
            self.sum = torch.zeros_like(self.view, dtype=torch.float32)
        self.sum.zero_()


def _can_sample(parameter: torch.Tensor) -> bool:
    part = shards.local(parameter)
    return (parameter.requires_grad and shards.is_plain(parameter) and part.is_floating_point() and part.numel() > 0
            and part.element_size() > 1 and 0 not in part.stride())


class StepLength:
    """Estimates how far the optimisers have moved the weights, without what the script has changed between steps."""

    def __init__(self, optimizers: list[Any]) -> None:
        self._samples: dict[int, list[_Sample]] = {}  # by the optimiser's id()
        for optimizer in optimizers:
            usable = [each for each in parameters(optimizer) if _can_sample(each)]
            usable = [each for each in usable if each.dim() > 1] or usable
            count = min(len(usable), _SAMPLED_TENSORS)
            self._samples[id(optimizer)] = [_Sample(usable[(2 * each + 1) * len(usable) // (2 * count)])
                                            for each in range(count)]
        self._all = [each for samples in self._samples.values() for each in samples]
        trained = sum(each.numel() for own in optimizers for each in parameters(own) if each.requires_grad)
        self._scale = trained / max(sum(each.view.numel() for each in self._all), 1)
        self._in_step: list[_Sample] = []
        self._has_steps = self._has_sums = False  # since `take`
        self._norms: list[torch.Tensor] | None = None

    def before_step(self, optimizer: Any, samples: bool) -> None:
        """Without `samples`, the step counts as having no length."""
        self._has_steps = True
        self._has_sums |= samples
        self._in_step = self._samples[id(optimizer)] if samples else []
        for each in self._in_step:
            each.sum.sub_(each.view)

    def after_step(self) -> None:
        for each in self._in_step:
            each.sum.add_(each.view)
        self._in_step = []

    def take(self) -> None:
        """Before the weights are copied for the sidecar. A GPU has computed the estimate once that has finished."""
        sampled = self._all if self._has_sums else []
        if self._has_steps and self._all:  # not when a CUDA graph replays them
            self._norms = [*(self._norms or ()), *(each.sum.norm().to("cpu", non_blocking=True) for each in sampled)]
        for each in sampled:
            each.restart()
        self._has_steps = self._has_sums = False

    def report(self) -> Message:
        """Of the steps that were taken since the last call."""
        norms, self._norms = self._norms, None
        if norms is None:
            return {}
        length = math.sqrt(self._scale * sum(float(each) ** 2 for each in norms))
        return {"step_length": length} if math.isfinite(length) else {}
