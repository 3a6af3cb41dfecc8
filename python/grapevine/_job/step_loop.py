"""A hand-written loop over the job's steps. Without a loader, the job has one epoch of batches of one sample."""
from __future__ import annotations

import itertools
from collections import deque
from collections.abc import Callable, Iterator
from typing import Any

from .._data.batches import Batches
from .._data.plan import Plan
from .._types import Unsupported
from .clock import Clock, Steps, at_least
from .script_chief import ScriptChief

_ODD_STEPS = 3  # in a row; a single one may have an evaluation


def plan_steps(batches: Batches, count: int, start: int, accumulate: int) -> Steps:
    """`accumulate`: the batches of a step, if the script has a loader."""
    count, start = max(count, 1), start if start < count else max(count, 1)  # a job can only begin at its end
    if batches.plan.batches:
        batches.for_step = deque()
    else:
        accumulate = 1
        batches.set_plan(Plan(count * batches.world, 1, count, world=batches.world))
    batches.plan = batches.plan._replace(total=count * accumulate, before=start * accumulate)
    return Steps(count * accumulate, accumulate, count)


class StepLoop:
    def __init__(self, batches: Batches, clock: Clock, chief: ScriptChief, on_step: Callable[[], None]) -> None:
        """Waits until the job's progress is known. `on_step` is called after each iteration."""
        self._batches, self._clock, self.chief, self._on_step = batches, clock, chief, on_step
        batches.peek(wait=True)
        clock.step = clock.first - 1
        chief.go_back()
        batches.is_held = chief.is_awaited
        self.running = False
        self._step = 0  # that the script got last
        self._read: deque[int] = deque(maxlen=_ODD_STEPS)  # batches from the script's loader, in the last steps

    @property
    def step(self) -> int:
        return self._clock.reported if self._clock.over and not self.running else self._step

    def __iter__(self) -> Iterator[int]:
        batches, drawn, size = self._batches, self._drawn(), self._clock.steps.accumulated
        self.running = True
        try:
            while len(own := list(itertools.islice(drawn, size))) == size:
                if batches.for_step is not None:
                    batches.for_step, batches.read_in_step = deque(own), 0
                self._step = self._next_step()
                yield self._step
                batches.note_step()  # also without an optimiser's step, as while a replay buffer is filled
                self.chief.reach(self.chief.position())
                self.chief.publish()
                self._check_read(size)
                self._on_step()
        finally:
            self.running = False

    def _drawn(self) -> Iterator[tuple[int, Any]]:
        batches = self._batches
        while (draw := batches.peek(wait=True)) is not None:
            batches.begin_epoch(max(batches.epoch, draw.epoch))
            yield from zip(itertools.repeat(batches.epoch), batches.own_pass(batches.source))

    def _next_step(self) -> int:
        draw, plan, clock, chief = self._batches.last, self._batches.plan, self._clock, self.chief
        if clock.rewind():
            chief.go_back()
        if draw.place is not None:
            clock.step = max(clock.step, clock.steps.made_by(draw.place))
        else:  # the job does not count steps that are made without the coordinator
            clock.advance(int(draw.leased and plan.world == 1))
        step, last = chief.next_step(), clock.steps.total - 1
        if draw.place is not None or chief.has_work():
            return min(step, last)
        # The step is an estimate. Near the end the batches correct it, so that the job's last ones get the last number.
        in_order = clock.steps.made_by(draw.epoch * plan.batches + draw.position // plan.samples_at_once)
        if draw.leased and in_order == last or self._step == last == clock.step and plan.world > 1:
            return last
        return max(min(max(step, at_least(in_order, last) if draw.leased else 0), last - 1), 0)

    def _check_read(self, declared: int) -> None:
        self._read.append(read := self._batches.read_in_step)
        if self._batches.for_step is not None and read not in (0, declared) and self._read.count(read) == _ODD_STEPS:
            raise Unsupported(f"the script takes {read} batches in each step, but the job has {declared} for it; write "
                              f"`grapevine.steps(..., accumulate={read})`")
