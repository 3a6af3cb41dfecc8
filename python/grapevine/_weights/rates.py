"""Learning rates that grow with the number of workers."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import torch

_POWERS = {"none": 0.0, "sqrt": 0.5, "linear": 1.0}


def rate_factor(lr_scale: str, workers: int) -> float:
    return float(workers ** _POWERS[lr_scale])


class ScaledRates:
    """Multiplies an optimiser's learning rates during its step only: schedulers and the script see their own."""

    def __init__(self, optimizer: torch.optim.Optimizer, factor: Callable[[], float]) -> None:
        self._optimizer, self._factor = optimizer, factor
        self._rates: list[Any] = []
        optimizer.register_step_pre_hook(self._raise)
        optimizer.register_step_post_hook(self._restore)

    def _raise(self, *_: object) -> None:
        self._restore()  # after a step that has raised an error
        if (factor := self._factor()) == 1:
            return
        self._rates = [group["lr"] for group in self._optimizer.param_groups]
        for group in self._optimizer.param_groups:
            group["lr"] = group["lr"] * factor

    def _restore(self, *_: object) -> None:
        for group, rate in zip(self._optimizer.param_groups, self._rates, strict=False):
            group["lr"] = rate
        self._rates = []
