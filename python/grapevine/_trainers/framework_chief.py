"""Where a framework's hooks may decide something in the chief."""
from __future__ import annotations

import math
from collections.abc import Callable

from .._job.deciding_chief import DecidingChief
from .._sidecar.protocol import MOST_CHIEF_STATE
from .loop import Loop

_MOST_CARRY = MOST_CHIEF_STATE // 2  # characters, with the decisions; the rest is for the framework's state


class FrameworkChief(DecidingChief):
    """The chief watches its validations, and every worker watches the hooks between two epochs.

    At one step, these are three positions in a row. Hooks that run for each batch are not watched.
    """

    def __init__(self, loop: Loop, has_length: bool, last_evaluation: Callable[[int], int]) -> None:
        """Without `has_length` the job is one epoch, which may be longer when it resumes."""
        super().__init__(loop.worker.connection, loop, loop.chief_carry, loop.worker.decisions, _MOST_CARRY)
        self._samples = 0 if has_length else loop.worker.batches.plan.samples_at_once * loop.steps.accumulated
        self._loads, self._last_evaluation = loop.loads, last_evaluation
        loop.worker.batches.is_held = self.is_awaited
        self._carry.note_loaded(self.decisions.position)

    def position(self) -> float:
        return self._position_of(self.step)

    def last_evaluation(self, step: int) -> int:
        return self._last_evaluation(step)

    def _position_of(self, step: int) -> float:
        return step * self._samples if self._samples else step / self._clock.steps.per_epoch

    def before_validation(self) -> None:
        self._go_to(math.nextafter(self.position(), -math.inf))

    def before_epoch_end(self, step: int) -> None:
        self._go_to(self._position_of(step))

    def before_epoch_start(self, step: int) -> None:
        self._go_to(math.nextafter(self._position_of(step), math.inf))

    def before_batch(self) -> None:
        self.reach(math.nextafter(self._position_of(self._clock.step), math.inf))
        if self.last_evaluation(self._done) > self._published:  # others wait, also for one that the framework skips
            self.note_change()
        self.publish()

    def publish_decisions(self) -> None:
        """With those that have been made so far, since a successor will not repeat this step."""
        if self._watched is not None:
            self._go_to(self._watched[0])
        self.publish()

    def _go_to(self, position: float) -> None:
        self.reach(math.nextafter(position, -math.inf))
        self.watch(position)

    def reach(self, position: float) -> None:
        if self._loads != self._clock.loads:  # the job has gone back to a checkpoint
            self._loads = self._clock.loads
            self._carry.note_loaded(self.decisions.position)
        super().reach(position)
