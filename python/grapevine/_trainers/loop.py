"""For the training loops of other libraries: the job's step is their clock, and one member speaks for the job."""

from __future__ import annotations

import json
import os
from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Any, NamedTuple

import torch

from .._data.loader import lease_in_place, plan_of
from .._job import current
from .._job.worker import Worker
from .._types import Options


class Steps(NamedTuple):
    """How a loop makes optimiser steps of its batches."""

    batches: int  # in an epoch
    accumulated: int  # batches for a step; fewer at the end of an epoch
    total: int  # steps

    @property
    def per_epoch(self) -> int:
        return -(-self.batches // self.accumulated)

    def made_by(self, batches: int) -> int:
        """Steps that so many batches make."""
        epochs, rest = divmod(batches, self.batches)
        return epochs * self.per_epoch + rest // self.accumulated

    def batches_for(self, steps: int) -> int:
        epochs, rest = divmod(steps, self.per_epoch)
        return epochs * self.batches + rest * self.accumulated


def passed(before: int, now: int, every: int) -> int:
    """The last multiple of `every` after `before`; 0 if there is none."""
    last = now // every * every if every > 0 else 0
    return last if last > before else 0


def connect() -> Worker:
    """Waits until the job has a place for this process."""
    here = current()
    assert isinstance(here, Worker)
    here.connection.wait_for_id()
    # Whoever speaks goes on with the same run of a tracker.
    os.environ.setdefault("WANDB_RUN_ID", here.connection.job)
    os.environ.setdefault("WANDB_RESUME", "allow")
    return here


class Loop:
    """The part of a job that a loop has to know."""

    def __init__(self, models: list[torch.nn.Module], optimizers: list[torch.optim.Optimizer], carry: list[Any],
                 loader: Any, batch_size: int, steps: Steps, done: int, options: Options) -> None:
        """Joins the job with a loop that is at the step `done`. From now on `loader` shares out its batches."""
        self._worker = here = connect()
        self._batches, self._connection = here.batches, here.connection
        self.group = here.connection.group
        self.steps = steps
        total = steps.batches_for(steps.total)
        here.batches.set_plan(plan_of(loader, batch_size, steps.batches)._replace(
            total=total, before=steps.batches_for(done), by_epoch=True, steps=steps.per_epoch))
        self.lease(loader)
        here.join(models, optimizers, carry, options)
        here.begin(-(-total // steps.batches))
        self._heard = ""
        self.begin_epoch()  # which also tells the job's step

    def lease(self, loader: Any) -> None:
        """Shares out the batches of a loader, or of one that follows it."""
        lease_in_place(self._batches, loader)

    @property
    def epoch(self) -> int:
        """The epoch that this member is in, or that in which the job has ended."""
        return max(self._batches.done_by_job() - 1, 0) // self.steps.batches if self.over else self._batches.epoch

    def step(self, own: int, ends_epoch: bool = False) -> int:
        """The job's step, for a loop that would show the step `own`.

        It is an estimate, since the job tells of other members once a second. It reaches the epoch's end only with
        `ends_epoch`: a loop that sees its last step stops, and others may still train.
        """
        made = self.steps.made_by(self._batches.done_by_job())
        if self.over:  # somebody may have stopped it
            return min(max(made, own - 1), self.steps.total)
        first = self.epoch * self.steps.per_epoch
        end = min(first + self.steps.per_epoch, self.steps.total)
        return end if ends_epoch else min(max(made, first, own), end - 1)

    @property
    def speaks(self) -> bool:
        """Whether this member evaluates, saves and logs for the job."""
        return self._connection.is_chief

    def begin_epoch(self) -> None:
        """Goes on to the epoch that the job is in."""
        draw = self._batches.peek(wait=True)
        self._batches.begin_epoch(max(self._batches.epoch, draw.epoch if draw is not None else 0))

    def ends_epoch(self) -> bool:
        """Whether this member has no more batches in its epoch. Waits until that is known."""
        if self._batches.has_prepared():
            return False
        draw = self._batches.peek(wait=True)
        return draw is None or draw.epoch > self._batches.epoch

    @property
    def over(self) -> bool:
        """Whether the job has no more batches."""
        return self._batches.over

    def log(self, loss: float) -> None:
        self._worker.log(loss)

    def say(self, words: dict[str, Any]) -> None:
        """As the speaker: tells the others, and whoever speaks next."""
        self._heard = self.group.agree(json.dumps(words))  # each rank may have metrics of its own
        self._connection.publish(self._heard)

    def hear(self) -> dict[str, Any] | None:
        """What the speaker has said since the last call."""
        if self._connection.chief_state in ("", self._heard):
            return None
        self._heard = self._connection.chief_state
        words: dict[str, Any] = json.loads(self._heard)
        return words

    def gather(self) -> None:
        """Ends training. Returns on one member, which then has the mean of all models and speaks for the job."""
        self._worker.ending.final_average()

    def keep_weights(self) -> AbstractContextManager[None]:
        """Around `gather`: the model keeps the weights that it has, in place of the mean."""
        return self._worker.replica.sync.buffer.keep_weights()

    def restore(self) -> None:
        """Sets the model back to the mean of all models."""
        self._worker.ending.restore_average()

    def hand_in(self, evaluate: Callable[[], Any]) -> None:
        """Sends the job's final model, as it is here, and its result."""
        self._worker.ending.submit(evaluate)
