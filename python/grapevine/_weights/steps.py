"""What follows an optimiser's steps: outer steps, and a check for steps that were not reported."""

import gc
from collections.abc import Callable, Iterable
from typing import Any

import torch

from .._compat import shards
from .._optimizers.optimizer_weights import OptimizerWeights
from .._types import Nesterov, Options, Unsupported
from .tensors import Slot

_OUTER_EVERY = 50  # steps, by default
_BATCHES = 25  # without a step, between two checks of the weights
_CHECKS = 2  # in a row that find a change; a single one may come from a script that loads weights


class OuterStep:
    """DiLoCo's outer optimiser: once in `every` steps, Nesterov momentum on the change since the last outer step.

    The anchor is the weights after the last outer step. Changes from peers are added to it too, so weights minus anchor
    is this worker's own progress. Everything here is linear in the weights, so the average of all workers moves as in
    DiLoCo, but no worker waits for the others. Buffers, such as BatchNorm's statistics, are left out.
    """

    def __init__(self, rule: Nesterov, every: int, slots: Iterable[Slot],
                 optimizer_weights: OptimizerWeights | None = None) -> None:
        """`slots`: trained parameters first, as in the shared buffer."""
        self.every = every
        self._rule = rule
        self._steps = 0  # since the last outer one
        self._slots = [slot for slot in slots if slot.trained]
        self._optimizer_weights = optimizer_weights or OptimizerWeights()
        precise = self._optimizer_weights.has_masters  # which an optimiser may only create in its first step
        with self._optimizer_weights.reading():
            # The caller adds what peers change.
            self.anchors = [each.to(torch.promote_types(each.dtype, torch.float32) if precise else each.dtype,
                                    copy=True) for each in self._weights()]
        self.momentum = [torch.zeros_like(tensor) for tensor in self.anchors]

    @classmethod
    def of(cls, options: Options, slots: Iterable[Slot], optimizer_weights: OptimizerWeights) -> "OuterStep | None":
        if options.outer is None:
            return None
        return cls(options.outer, options.every or _OUTER_EVERY, slots, optimizer_weights)

    def set_every(self, every: int) -> None:
        self.every = every

    @property
    def is_next(self) -> bool:
        """Whether the next call of `note_step` makes an outer step."""
        return self._steps + 1 >= self.every

    def _weights(self) -> list[torch.Tensor]:
        return self._optimizer_weights.exact((slot.full() for slot in self._slots),
                                             [slot.tensor() for slot in self._slots])

    @torch.no_grad()
    def note_step(self) -> bool:
        """An optimiser has made a step. Returns whether an outer step has followed it."""
        self._steps += 1
        if self._steps < self.every:
            return False
        self._steps = 0
        lr, kept = self._rule.lr, self._rule.momentum
        with self._optimizer_weights.replacing():
            for weights, anchor, momentum in zip(self._weights(), self.anchors, self.momentum, strict=True):
                progress = anchor.neg_().add_(weights)  # in the anchor's memory
                momentum.mul_(kept).add_(progress)
                weights.add_(progress, alpha=lr - 1).add_(momentum, alpha=lr * kept)
                anchor.copy_(weights)
        return True

    @torch.no_grad()
    def restart(self) -> None:
        """The weights were replaced: there is no progress yet. The finite values of the momentum stay."""
        self._steps = 0
        with self._optimizer_weights.reading():
            for weights, anchor, momentum in zip(self._weights(), self.anchors, self.momentum, strict=True):
                anchor.copy_(weights)
                momentum.nan_to_num_(0, 0, 0)

    def state_dict(self) -> dict[str, Any]:
        """For a worker that joins or resumes from a checkpoint. Its anchor is the weights that it gets."""
        return {"momentum": {slot.name: shards.as_part(momentum, slot.full())
                             for slot, momentum in zip(self._slots, self.momentum, strict=True)}}

    @torch.no_grad()
    def load_state_dict(self, state: dict[str, Any] | None) -> None:
        """None: that worker took no outer steps."""
        found = state["momentum"] if state is not None else {}
        for slot, momentum in zip(self._slots, self.momentum, strict=True):
            if slot.name in found:
                momentum.copy_(shards.part_of(found[slot.name], slot.full()))
            else:
                momentum.zero_()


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
