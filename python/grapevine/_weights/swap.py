"""Finds out from real steps whether an optimiser overwrites the weights, if it cannot be examined as in probe.py.

Two weights are swapped after the gradients have been computed, and swapped back after the step. An optimiser that adds
its update to the weights leaves them swapped. A swap changes neither the norm nor the range of their tensor.
"""

from typing import Any

import torch

from .._compat import shards
from .probe import parameters

_STEPS = 32  # Lookahead uses its slow weights once in 5 to 10 steps
_ELEMENTS = 4096  # of a tensor, among which the largest and the smallest are swapped
_LEAST_DISTANCE = 20  # between them, as a multiple of the largest update in the step before
_UNDONE = 0.25  # the smallest share of the swap whose loss counts


class SwapCheck:
    def __init__(self, optimizer: Any) -> None:
        self._optimizer = optimizer
        self._steps = 0
        self._parameter: torch.Tensor | None = None
        self._before: torch.Tensor | None = None  # its first elements, during a step
        self._swapped: list[int] = []  # their indices
        self._update = torch.inf  # the largest one in the last step

    def before_step(self) -> None:
        self._steps += 1
        if self._steps > _STEPS:
            return
        if self._parameter is None:
            candidates = [each for each in parameters(self._optimizer) if each.grad is not None and _is_plain(each)]
            if not candidates:
                return
            self._parameter = max(candidates, key=lambda each: _distance(_first(each)))
        weights = _first(self._parameter)
        self._before = weights.clone()
        if _distance(weights) > _LEAST_DISTANCE * self._update:
            self._swapped = [int(weights.argmin()), int(weights.argmax())]
            weights[self._swapped] = self._before[self._swapped[::-1]]

    def after_step(self) -> bool:
        """Whether the step has undone the swap."""
        before, swapped, self._before, self._swapped = self._before, self._swapped, None, []
        if before is None or self._parameter is None:
            return False
        weights, undone = _first(self._parameter), False
        if swapped:
            own, other, after = before[swapped].float(), before[swapped[::-1]].float(), weights[swapped].float()
            lost = (after - other) / (own - other)
            undone = bool((lost > _UNDONE).all())
            weights[swapped] = torch.where(lost > 0.5, after, own + (after - other)).to(weights.dtype)
        self._update = float((weights - before).abs().max())
        return undone


def _is_plain(parameter: torch.Tensor) -> bool:
    part = shards.local(parameter)
    return type(part) is torch.Tensor and part.is_floating_point() and part.element_size() > 1 and part.numel() > 1


def _first(parameter: torch.Tensor) -> torch.Tensor:
    """In the parameter's own memory."""
    part = shards.local(parameter)
    if part.is_contiguous():
        return part.view(-1)[:_ELEMENTS]
    return part.movedim(max(range(part.dim()), key=part.size), -1)[(0,) * (part.dim() - 1)][:_ELEMENTS]


def _distance(weights: torch.Tensor) -> float:
    return float(weights.max() - weights.min())
