"""Schedule-free optimisers (Defazio et al., 2024), as the package schedulefree has them.

They have three sets of weights: z makes the gradient steps, x is a running average of z and the model to use, and
gradients are computed at y = beta * x + (1 - beta) * z. The model holds y in train mode and x in eval mode.

Workers exchange only y. A change of y is treated as if the worker's latest steps had made it, so most of it goes to z.
Then x and z agree between workers too. If z were left alone or moved as far as y, the workers' z would drift apart
without bound, and so would the x that `eval()` computes from it.
"""
from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import Any

import torch

from .._compat import shards

PROGRESS = ("k", "weight_sum", "lr_max", "train_mode")  # entries of a parameter group that are state, not settings
_LEAST_SHARE = 0.01  # of z in y, since beta may be 1


def is_wrapper(optimizer: Any) -> bool:
    """A ScheduleFreeWrapper, which is no torch.optim.Optimizer and has one as its `base`."""
    return all(hasattr(optimizer, name) for name in ("base", "train_mode", "momentum"))


def is_schedule_free(optimizer: Any) -> bool:
    defaults = getattr(optimizer, "defaults", ())
    return is_wrapper(optimizer) or "weight_sum" in defaults and ("betas" in defaults or "momentum" in defaults)


class ScheduleFree:
    def __init__(self, optimizer: Any) -> None:
        self.optimizer = optimizer
        self._sums: list[float] = []
        self.note_loaded()

    @property
    def training(self) -> bool:
        """Whether the model holds y. With the variants that take a closure, it holds x between steps."""
        if is_wrapper(self.optimizer):
            return bool(self.optimizer.train_mode)
        return bool(self.optimizer.param_groups[0].get("train_mode", False))

    def set_training(self, training: bool) -> None:
        if hasattr(self.optimizer, "train"):
            (self.optimizer.train if training else self.optimizer.eval)()

    @contextlib.contextmanager
    def at_y(self) -> Iterator[None]:
        """The model holds y within, whatever its mode is."""
        if self.training:
            yield
        elif hasattr(self.optimizer, "train"):
            self.set_training(True)
            yield
            self.set_training(False)
        else:
            for beta, weights, state in self._tensors():
                weights.lerp_(state["z"], 1 - beta)
            yield
            for beta, weights, state in self._tensors():
                weights.lerp_(state["z"], 1 - 1 / beta)

    def note_loaded(self) -> None:
        """The optimiser has a new state."""
        self._sums = [group.get("weight_sum", 0.0) for group in self.optimizer.param_groups]

    def factors(self, writes: float = 1) -> Iterator[tuple[float, dict[torch.Tensor, torch.Tensor]]]:
        """For each group: how far z moves when y moves by 1, and this rank's part of z for each parameter.

        `writes`: how many of them ago a weight has last changed.
        """
        states = self.optimizer.state
        for group, before in zip(self.optimizer.param_groups, self._sums, strict=False):
            beta, now = self._beta(group), group.get("weight_sum", 0.0)
            # The share in x of the steps since that change.
            recent = min(1, writes * (1 - before / now)) if now > before else 0.0
            yield 1 / max(1 - beta + beta * recent, _LEAST_SHARE), {
                each: shards.local(states[each]["z"]) for each in group["params"] if "z" in states.get(each, ())}

    def note_written(self) -> None:
        """y and z have changed. The reference implementations also store x and y."""
        self.note_loaded()
        for beta, weights, state in self._tensors():
            if "y" in state:
                state["y"].copy_(weights)
            if "x" in state and beta > 0:
                state["x"].copy_(weights).lerp_(state["z"], 1 - 1 / beta)

    def repair(self) -> None:
        """The weights were replaced, perhaps because they were not finite. Where z is not, it restarts from them."""
        for _, weights, state in self._tensors():
            state["z"].copy_(state["z"].where(state["z"].isfinite(), weights))

    def restart(self) -> None:
        """All three sets of weights become those that the model holds."""
        for _, weights, state in self._tensors():
            for each in state.values():
                each.copy_(weights)

    def _beta(self, group: dict[str, Any]) -> float:
        if is_wrapper(self.optimizer):
            return float(self.optimizer.momentum)
        return float(group["betas"][0] if "betas" in group else group["momentum"])

    def _tensors(self) -> Iterator[tuple[float, torch.Tensor, dict[str, torch.Tensor]]]:
        """Beta, and this rank's part of the weights and of their copies, for each parameter that has made a step."""
        for group in self.optimizer.param_groups:
            beta = self._beta(group)
            for each in group["params"]:
                if "z" in (state := self.optimizer.state.get(each, {})):
                    yield beta, shards.local(each), {key: shards.local(state[key]) for key in "xyz" if key in state}
