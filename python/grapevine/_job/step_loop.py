"""A hand-written loop over the job's steps. To the job it is one epoch, with a batch of one sample for each step."""

from collections.abc import Callable, Iterator

from .._data.batches import Batches, Source
from .._data.plan import Draw, Plan
from .clock import Clock, at_least
from .script_chief import ScriptChief


def plan_of_steps(count: int, start: int) -> Plan:
    total = max(count, 1)  # a job cannot be empty, but it can begin at its end
    return Plan(total, 1, total, total=total, before=start if start < count else total)


def _near_end(step: int, draw: Draw, last: int) -> int:
    """Corrects the estimated step near the end of the job, so that one worker gets the last number."""
    if draw.leased and draw.position == last:
        return last
    return max(min(max(step, at_least(draw.position, last) if draw.leased else 0), last - 1), 0)


class StepLoop:
    def __init__(self, batches: Batches, clock: Clock, chief: ScriptChief, on_gap: Callable[[], None]) -> None:
        """Waits until the job's progress is known. `on_gap` is called before a number that leaves others out."""
        self._on_gap = on_gap
        self._batches, self._clock, self.chief = batches, clock, chief
        batches.begin_epoch(0)
        batches.peek(wait=True)
        clock.step = clock.first - 1
        chief.go_back()
        self._step: int | None = None  # that the script got last

    @property
    def running(self) -> bool:
        return self._batches.in_pass

    @property
    def step(self) -> int:
        return self._clock.reported if self._clock.over else self._step or 0

    def __iter__(self) -> Iterator[int]:
        return self._batches.iterate(Source(self._next_step), lambda: iter(()))

    def _next_step(self) -> Iterator[int]:
        draw, clock, chief = self._batches.prepare(), self._clock, self.chief
        if not self._batches.deliver():
            return
        if clock.rewind():
            chief.go_back()
        clock.advance(1 if draw.leased else 0)  # the job does not count steps that are made without the coordinator
        step = chief.next_step()
        step = step if chief.has_work() else _near_end(step, draw, clock.steps.total - 1)
        if self._step is not None and step > self._step + 1:
            self._on_gap()
        self._step = step
        yield step
        self._batches.note_step()  # also without an optimiser's step, as while a replay buffer is filled
        chief.publish()
