"""What a framework's hooks change in the chief, in optimisers and schedulers, holds in all workers."""
from __future__ import annotations

import json
import math
from typing import Any

from .._job.chief import Chief
from .._sidecar.protocol import MOST_CHIEF_STATE
from .loop import Loop

_MOST_CARRY = MOST_CHIEF_STATE // 2  # characters, with the decisions; the rest is for the framework's state


class DecidingChief(Chief):
    """See `Decisions`. The chief watches its validations, and every worker watches the hooks between two epochs.

    At one step, these are three positions in a row. Hooks that run for each batch are not watched.
    """

    def __init__(self, loop: Loop, has_length: bool) -> None:
        """Without `has_length` the job is one epoch, which may be longer when it resumes."""
        super().__init__(loop.worker.connection, loop)
        self._decisions, self._carry = loop.worker.decisions, loop.chief_carry
        self._samples = 0 if has_length else loop.worker.batches.plan.samples_at_once * loop.steps.accumulated
        self._watched: float | None = None
        self._changes = ""  # in the last state
        self._loads = loop.loads
        self._carry.note_loaded(self._decisions.position)

    def _position(self, step: int) -> float:
        return step * self._samples if self._samples else step / self._clock.steps.per_epoch

    def before_validation(self) -> None:
        self._watch(math.nextafter(self._position(self.step), -math.inf))

    def before_epoch_end(self, step: int) -> None:
        self._watch(self._position(step))

    def before_epoch_start(self, step: int) -> None:
        self._watch(math.nextafter(self._position(step), math.inf))

    def before_batch(self) -> None:
        self._reach(math.nextafter(self._position(self._clock.step), math.inf))
        self.publish()

    def publish_decisions(self) -> None:
        """With those that have been made so far, since a successor will not repeat this step."""
        if self._watched is not None:
            self._watch(self._watched)
        self.publish()

    def _watch(self, position: float) -> None:
        self._reach(math.nextafter(position, -math.inf))
        self._decisions.begin()
        self._watched = position

    def _reach(self, position: float) -> None:
        if self._loads != self._clock.loads:  # the job has gone back to a checkpoint
            self._loads = self._clock.loads
            self._carry.note_loaded(self._decisions.position)
        if self._watched is not None:
            self._decisions.end(self._watched)
            self._watched = None
            if self._decisions.publication(0)["changes"] != self._changes:
                self.note_change()
        self.read()
        self._carry.adopt(self._decisions.reach(position))

    def update(self) -> None:
        super().update()
        self._carry.fetch()

    def state(self) -> dict[str, Any]:
        decisions = self._decisions.publication(self._position(self.step))
        self._changes = decisions["changes"]
        return {**super().state(), **self._carry.publish(_MOST_CARRY - len(json.dumps(decisions))), **decisions}

    def load_state(self, state: dict[str, Any]) -> None:
        self._carry.follow(state)
        self._decisions.receive(state)

    def set_role(self, active: bool) -> None:
        if active:
            self._carry.take_over()
        else:
            self._carry.note_not_chief()
