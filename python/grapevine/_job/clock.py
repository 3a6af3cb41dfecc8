"""The job's step, as one worker knows it. A step has a batch of each of `world_size` workers, whoever makes them."""
from __future__ import annotations

from typing import NamedTuple

from .._data.batches import Batches


class Steps(NamedTuple):
    """How a loop turns batches into optimiser steps."""

    batches: int  # in an epoch
    accumulated: int  # batches for a step; fewer at the end of an epoch
    total: int  # steps

    @property
    def per_epoch(self) -> int:
        return -(-self.batches // self.accumulated)

    def made_by(self, batches: int) -> int:
        epochs, rest = divmod(batches, self.batches)
        return epochs * self.per_epoch + rest // self.accumulated

    def batches_for(self, steps: int) -> int:
        epochs, rest = divmod(steps, self.per_epoch)
        return epochs * self.batches + rest * self.accumulated


def last_multiple(step: int, every: int, after: int = 0) -> int:
    """The last multiple of `every` that is above `after` and at most `step`; 0 if there is none."""
    last = step // every * every if every > 0 else 0
    return last if last > after else 0


def at_least(position: int, last: int) -> int:
    """A bound for the job's step while a worker is at this position. It matters near the end, where news is too late.

    The job assigns its work in order, and other workers usually hold no more of it than is left.
    """
    return position - (last - position)


class Clock:
    """Each loop has one. It is the only place that turns the job's batches into steps."""

    def __init__(self, batches: Batches, steps: Steps, step: int) -> None:
        self._batches, self.steps, self.step = batches, steps, step
        self.loads = 0  # of a state since the loop began; the job may have gone back to a checkpoint with each
        self._rewound_at = 0
        # `reported`, plus the own steps that it lacks: those made while the coordinator's last message was on its way.
        self._counted = 0

    @property
    def reported(self) -> int:
        """The steps that the job has finished, as far as this worker knows. Unlike `step`, it may decrease."""
        return self.steps.made_by(self._batches.done_by_job())

    @property
    def in_own_epoch(self) -> int:
        """`reported`, within the epoch that this worker is in. Other workers may be in the one before or after it."""
        return min(max(self.reported, self.epoch_start), self.epoch_start + self.steps.per_epoch - 1)

    @property
    def first(self) -> int:
        """The step at which the script's loop begins. That of the job's first worker may be lower than this one's."""
        return min(self.steps.made_by(self._batches.plan.before), self.reported)

    @property
    def over(self) -> bool:
        """Whether the job has no more batches: all are done, a script has stopped, or a user has `interrupted` it."""
        return self._batches.over

    @property
    def interrupted(self) -> bool:
        return self._batches.interrupted

    @property
    def epoch(self) -> int:
        """The epoch that this worker is in, or that in which the job has ended."""
        batches = self._batches
        before = max(batches.done_by_job() - 1, 0) if self.over else batches.epoch * batches.plan.batches
        return before // self.steps.batches  # a loop over steps has one epoch, whatever its loader has

    @property
    def epoch_start(self) -> int:
        return self.epoch * self.steps.per_epoch

    def has_just_made_share(self, within: int) -> bool:
        """Whether this worker has made all steps of a process of DDP, and fewer than `within` further ones."""
        share = self.steps.total - self.steps.made_by(self._batches.plan.before)
        return self._batches.world > 1 and 0 < share <= self._batches.steps < share + within

    def begin_epoch(self) -> None:
        """Moves to the epoch that the job is in."""
        draw = self._batches.peek(wait=True)
        self._batches.begin_epoch(max(self._batches.epoch, draw.epoch if draw is not None else 0))
        self.advance(0)

    def ends_epoch(self) -> bool:
        """Whether this worker has no more batches in its epoch. Waits until that is known."""
        if self._batches.has_prepared():
            return self.over
        draw = self._batches.peek(wait=True)
        return self.over or draw is None or draw.epoch > self._batches.epoch

    def rewind(self) -> bool:
        """True once after a state was loaded. `step` is then the one before the job's, so that this is due again."""
        if self._rewound_at == self.loads:
            return False
        self._rewound_at, self.step = self.loads, self.reported - 1
        self._counted = self.step
        return True

    def follow(self, own: int, alone: bool) -> None:
        """Like `advance`, for a loop whose epochs may differ from the job's.

        A loop that sees its last step may stop. So only a worker that is `alone` gets there, since its count is exact.
        """
        draw, plan, total = self._batches.last, self._batches.plan, self.steps.total
        if self._batches.place is not None:
            self.step = max(self.step, min(self.reported, total if self.over else total - 1))
            return
        own *= plan.world == 1
        in_order = self.steps.made_by(draw.epoch * plan.batches + draw.position // plan.samples_at_once + 1)
        is_current = own and draw.leased and not self.loads  # a batch may have been drawn before the job went back
        step = max(self.reported, self.step + own, at_least(in_order, total) if is_current else 0)
        self._counted = max(self.reported, self._counted + (own if draw.leased else 0))
        is_last = self.reported == total or self._counted == in_order == total
        self.step = max(self.step, min(step, total if alone and is_last else total - 1))

    def advance(self, own: int, ends_epoch: bool = False) -> None:
        """Updates `step` after `own` steps of this worker.

        `step` is an estimate until the job is over, and never decreases. It reaches the end of the epoch only with
        `ends_epoch`, since a loop that sees its last step stops. An own step takes it past the epoch's start, which
        a framework would take for the end of each interval.
        """
        step = self.reported
        if not self.over:
            end = min(self.epoch_start + self.steps.per_epoch, self.steps.total)
            counted = min(self.step + own, max(self.steps.made_by(self._batches.most_done), self.epoch_start + 1))
            step = end if ends_epoch else min(max(step, self.epoch_start, counted), end - 1)
        self.step = max(self.step, step)
