"""Finds out from real steps whether an optimiser overwrites the weights, if it cannot be examined as in probe.py.

Two weights are swapped after the gradients have been computed, and swapped back after the step. An optimiser that adds
its update to the weights leaves them swapped. A swap changes neither the norm nor the range of their tensor.
"""

from collections.abc import Callable
from typing import Any

import torch

from .._compat import shards
from .probe import parameters

_STEPS = 32  # Lookahead uses its slow weights once in 5 to 10 steps
_ELEMENTS = 4096  # of a tensor, among which the largest and the smallest are swapped
_LEAST_DISTANCE = 20  # between them, as a multiple of the largest update in the step before


class SwapCheck:
    def __init__(self, optimizer: Any) -> None:
        self._optimizer = optimizer
        self._steps = 0
        self._parameter: torch.Tensor | None = None
        self._before: torch.Tensor | None = None  # its first elements, during a step
        self._swapped: list[int] = []  # their indices
        self._update = torch.inf  # the largest one in the last step

    def before_step(self) -> Callable[[], None] | None:
        """Returns what to call when the gradients have been computed; None if this step is not checked."""
        self._steps += 1
        if self._steps > _STEPS or self._before is not None:  # the step of a base class calls the hooks again
            return None
        if self._parameter is None:
            trained = [each for each in parameters(self._optimizer) if each.requires_grad and _is_plain(each)]
            if not trained:
                return None
            self._parameter = max(trained, key=lambda each: (each.grad is not None, _distance(_first(each))))
        weights = _first(self._parameter)
        before = self._before = weights.clone()

        def swap() -> None:
            # They differ if the optimiser has moved the weights to call its closure there.
            if weights.equal(before) and _distance(weights) > _LEAST_DISTANCE * self._update:
                self._swapped = [int(weights.argmin()), int(weights.argmax())]
                weights[self._swapped] = before[self._swapped[::-1]]

        return swap

    def after_step(self) -> float:
        """The share of the swap that the step has undone."""
        before, swapped, self._before, self._swapped = self._before, self._swapped, None, []
        if before is None or self._parameter is None:
            return 0.0
        weights, least = _first(self._parameter), 0.0
        if swapped:
            own, other, after = before[swapped], before[swapped[::-1]], weights[swapped]
            lost = (after - other) / (own - other)
            least = float(lost.min())
            weights[swapped] = torch.where(lost > 0.5, after, own + (after - other))
        self._update = float((weights - before).abs().max())
        return least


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
