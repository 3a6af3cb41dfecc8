"""What the sidecar needs to know about learning rates to judge an update: see worker/train/update_guard.h."""

import torch

from .._sidecar.protocol import Message

_JUMP = 4.0  # a rate that grows by more than this factor in one step


class StepRates:
    """Sums the learning rates of steps, and notices when earlier updates stop being a measure for the next ones.

    That is when a parameter is trained for the first time, or the rate of a parameter group jumps up.
    """

    def __init__(self, optimizers: list[torch.optim.Optimizer]) -> None:
        self._optimizers = optimizers
        self._rates: dict[int, float] = {}  # by group: its last one above 0
        self._untrained: dict[int, list[torch.Tensor]] = {}  # by group: parameters that have had no gradient
        self._steps = 0
        self._highest = 0.0
        self._sum = 0.0
        self._changed = False

    def note_step(self, factor: float) -> None:
        """`factor`: what the rates were multiplied by during the step."""
        self._steps += 1
        largest, changed = 0.0, False
        for number, group in enumerate(group for each in self._optimizers for group in each.param_groups):
            rate = 1.0 if group.get("lr") is None else float(group["lr"])
            if not rate > 0:
                continue
            largest = max(largest, factor * rate)
            changed |= rate > _JUMP * self._rates.get(number, 0.0)
            self._rates[number] = rate
            if before := self._untrained.get(number, group["params"]):
                self._untrained[number] = [each for each in before if each.grad is None]
                changed |= len(self._untrained[number]) < len(before)
        self._changed |= changed and self._steps > len(self._optimizers)  # a first step has nothing to differ from
        self._highest = max(self._highest, largest)
        self._sum += largest

    def note_outer_step(self, steps: int) -> None:
        """It changes the weights about as much as the `steps` before it. Its momentum remembers higher rates."""
        self._sum += steps * self._highest

    def report(self) -> Message:
        """What has happened since the last call."""
        report: Message = {"rate_sum": self._sum, "training_changed": self._changed}
        self._sum, self._changed = 0.0, False
        return report
