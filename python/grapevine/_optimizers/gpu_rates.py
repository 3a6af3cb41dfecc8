"""Learning rates in tensors on a GPU, as CUDA graphs need them. Reading one would wait for the step."""
from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import torch

from .._sidecar.protocol import Message
from .measures import Factors, StepRates, rate_of
from .scales import Scale

_MOST_KEPT = 64  # steps, if hand-overs are rare


@dataclass
class _Step:
    groups: list[dict[str, Any]]  # copies, with the rates of that time
    factors: list[Factors]
    thawed: list[bool]


def _is_on_gpu(group: dict[str, Any]) -> bool:
    return getattr(group.get("lr"), "is_cuda", False)


class GpuStepRates(StepRates):
    """Keeps each step's rates on the GPU, copies them to the host at a hand-over, and counts them when they are there.

    A copy to the host in each step could hold up the training stream behind the copy of the weights.
    """

    def __init__(self, optimizers: list[torch.optim.Optimizer]) -> None:
        super().__init__(optimizers)
        self._kept: list[_Step] = []
        self._copying: deque[tuple[list[_Step], list[torch.cuda.Event]]] = deque()
        self._first_rate: float | None = None  # of the last step that has arrived

    def note_step(self, scale_of: Callable[[Any], Scale]) -> None:
        factors = self._factors(scale_of)
        groups = [group for each in self._optimizers for group in each.param_groups]
        if not (self._kept or self._copying or any(map(_is_on_gpu, groups))):
            self._add(groups, factors)
            return
        if len(self._kept) == _MOST_KEPT:
            self.take()
        copies = [{**each, "lr": rate.detach().clone() if isinstance(rate := each.get("lr"), torch.Tensor) else rate}
                  for each in groups]
        self._kept.append(_Step(copies, factors, [self._thaws(*each) for each in enumerate(groups)]))

    def take(self) -> None:
        if not self._kept:
            return
        steps, self._kept = self._kept, []
        by_device = defaultdict(list)
        for group in (group for step in steps for group in step.groups if _is_on_gpu(group)):
            by_device[group["lr"].device].append(group)
        for groups in by_device.values():
            rates = torch.stack([each["lr"].view(()) for each in groups]).to("cpu", non_blocking=True)
            for group, rate in zip(groups, rates.unbind(), strict=True):
                group["lr"] = rate
        self._copying.append((steps, [torch.cuda.current_stream(each).record_event() for each in by_device]))

    def first_rate(self) -> float | None:
        return self._first_rate if _is_on_gpu(self._optimizers[0].param_groups[0]) else super().first_rate()

    def report(self) -> Message:
        while self._copying and all(event.query() for event in self._copying[0][1]):
            for step in self._copying.popleft()[0]:
                self._add(step.groups, step.factors, step.thawed)
                self._first_rate = rate_of(step.groups[0])
        return super().report()
