"""The outer step: takes what a member has learned in many steps of its own further, with momentum."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import torch

from .._compat import shards
from .._types import Nesterov, Options
from .buffer import Slot

_EVERY = 50  # steps, where the script names no number


class OuterStep:
    """Once in `every` steps of the script's optimisers, moves the weights on from where the last outer step left them.

    That is the anchor. What peers change is added to it too, so weights less anchor is this member's own progress.
    As everything here is linear in the weights, the mean of all members moves as by DiLoCo's step, which is taken on
    the mean of their progress; but nobody waits for the others. Buffers, such as BatchNorm's statistics, take no part.
    """

    def __init__(self, rule: Nesterov, every: int, slots: Iterable[Slot]) -> None:
        """`slots`: trained parameters first, as in the box."""
        self.every = every
        self._rule = rule
        self._steps = 0  # since the last outer one
        self._slots = [slot for slot in slots if slot.trained]
        self.anchors = [tensor.clone() for tensor in self._weights()]  # the caller adds what peers change
        self._momentum = [torch.zeros_like(tensor) for tensor in self.anchors]

    @classmethod
    def of(cls, options: Options, slots: Iterable[Slot]) -> OuterStep | None:
        return cls(options.outer, options.every or _EVERY, slots) if options.outer is not None else None

    def set_every(self, every: int) -> None:
        self.every = every

    def _weights(self) -> list[torch.Tensor]:
        return [slot.tensor() for slot in self._slots]

    @torch.no_grad()
    def note_step(self) -> bool:
        """An optimiser has made a step. Returns whether an outer step has followed it."""
        self._steps += 1
        if self._steps < self.every:
            return False
        self._steps = 0
        lr, kept = self._rule.lr, self._rule.momentum
        for weights, anchor, momentum in zip(self._weights(), self.anchors, self._momentum, strict=True):
            progress = anchor.neg_().add_(weights)  # in the anchor's memory
            momentum.mul_(kept).add_(progress)
            weights.add_(progress, alpha=lr - 1).add_(momentum, alpha=lr * kept)
            anchor.copy_(weights)
        return True

    @torch.no_grad()
    def restart(self) -> None:
        """The weights were replaced: there is no progress yet. Momentum stays, but for what is not finite in it."""
        self._steps = 0
        for weights, anchor, momentum in zip(self._weights(), self.anchors, self._momentum, strict=True):
            anchor.copy_(weights)
            momentum.nan_to_num_(0, 0, 0)

    def state_dict(self) -> dict[str, Any]:
        """For a process that joins or goes on from a checkpoint, whose anchor is the weights that it gets."""
        return {"momentum": {slot.name: shards.as_part(momentum, slot.full())
                             for slot, momentum in zip(self._slots, self._momentum, strict=True)}}

    @torch.no_grad()
    def load_state_dict(self, state: dict[str, Any] | None) -> None:
        """None: that member took no outer steps."""
        found = state["momentum"] if state is not None else {}
        for slot, momentum in zip(self._slots, self._momentum, strict=True):
            if slot.name in found:
                momentum.copy_(shards.part_of(found[slot.name], slot.full()))
            else:
                momentum.zero_()
