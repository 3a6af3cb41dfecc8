"""Keeps learning rate schedulers at the job's position, however many steps this worker has made."""
from __future__ import annotations

import contextlib
import contextvars
import copy
import warnings
from collections.abc import Callable, Iterator
from typing import Any

from torch.optim.lr_scheduler import OneCycleLR

from .._checks import is_scheduler
from .._compat import changed
from .._compat.torch import intercept_scheduler_steps
from .._compat.wrappers import unwrap
from .._data.batches import Batches
from .._optimizers.schedule_free import PROGRESS
from .._weights.state import settings_for
from . import carry as carried
from .clock import Clock
from .decisions import Decisions

_REPLAYING = contextvars.ContextVar("replaying", default=False)


def follow(scheduler: Any, due: int, step: Callable[[], Any] | None = None) -> None:
    """Calls `step`, by default the scheduler's own, until the scheduler has made `due` steps."""
    if isinstance(scheduler, OneCycleLR):
        due = min(due, scheduler.total_steps)  # it raises beyond them
    while (made := scheduler.last_epoch) < due:
        (step or scheduler.step)()
        if scheduler.last_epoch == made:
            return  # it does not count all its steps, so it makes one for each call


def replay(scheduler: Any, due: int) -> None:
    """Like `follow`, but `Schedules` takes none of these steps for a call by the script."""
    token = _REPLAYING.set(True)
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")  # no optimiser has stepped here yet
            follow(scheduler, due)
    finally:
        _REPLAYING.reset(token)


class Schedules:
    """Schedulers that follow the job. However often their `step()` is called, they make only the steps that are due."""

    def __init__(self, decisions: Decisions) -> None:
        self.decisions = decisions
        self._added: dict[int, tuple[Any, Callable[[], int], Callable[[], Any] | None]] = {}  # by the scheduler's id()
        self._results: dict[int, Any] = {}  # of the last step of each; a subclass may return its rate
        self._following = False
        # The optimiser may only have stepped in other workers.
        warnings.filterwarnings("ignore", r"Detected call of `lr_scheduler\.step\(\)` before")
        intercept_scheduler_steps(lambda scheduler, step, has_arguments: (
            step() if _REPLAYING.get() else self._intercept(scheduler, step, has_arguments)))

    def add(self, scheduler: Any, due: Callable[[], int], step: Callable[[], Any] | None = None) -> None:
        """`due` returns the scheduler's number of steps at the job's current progress."""
        self._added[id(scheduler)] = scheduler, due, step

    def follow(self, only: Any = None) -> None:
        self._following = True
        try:
            with self.decisions.paused():
                for scheduler, due, step in self._added.values():
                    if only is None or only is scheduler:
                        follow(scheduler, due(), step)
        finally:
            self._following = False

    def _intercept(self, scheduler: Any, step: Callable[[], Any], has_arguments: bool) -> Any:
        if has_arguments or self._following or not self._takes_step(scheduler):
            self._results[id(scheduler)] = step()
        return self._results.get(id(scheduler))

    def _takes_step(self, scheduler: Any) -> bool:
        """Whether this object does what the script's call of `step()` is meant to do."""
        return id(scheduler) in self._added


class Start:
    """The batches and the schedulers' steps that the script's own checkpoint has had.

    A script skips a part of an epoch only when it runs that epoch. So a worker that begins later takes the start of
    its donor, and one whose donor has not got that far runs the first epoch too.

    A scheduler that the script has not stepped from the beginning, such as one that follows a warm-up, starts where
    the donor has got to instead.
    """

    def __init__(self, batches: Batches, carry: list[Any]) -> None:
        """Before the schedulers in `carry` get the job's state."""
        self._batches = batches
        self._schedulers = list(filter(is_scheduler, carry))
        self._steps = {id(each): each.last_epoch for each in self._schedulers}
        self.later: dict[int, tuple[int, int]] = {}  # such starts, by the scheduler's id()
        self._in_first_step: set[int] = set()  # the schedulers that the script has called in this worker's
        self._called_at: dict[int, int] = {}  # the job's batches at its last call of each
        self._before: int | None = None  # the donor's batches, if those are its steps
        self._of_others: dict[int, int] = {}  # the steps of schedulers that are not in `carry`
        self.needs_first_epoch = False

    def of(self, scheduler: Any) -> tuple[int, int]:
        """Its steps at the start, and the job's batches."""
        plan, key = self._batches.plan, id(scheduler)
        before = plan.before if self._before is None else self._before
        if key in self._steps:
            return self.later.get(key, (self._steps[key], before))
        is_in_own_epoch = plan.before < before < (plan.before // plan.batches + 1) * plan.batches
        return self._of_others.setdefault(key, scheduler.last_epoch), before if is_in_own_epoch else plan.before

    def note_call(self, scheduler: Any, done: int) -> None:
        """It has followed so many batches of the job."""
        self._called_at[id(scheduler)] = done
        if self._batches.steps <= 1:
            self._in_first_step.add(id(scheduler))

    def _later_start(self, scheduler: Any) -> tuple[int, int] | None:
        if (key := id(scheduler)) in self._in_first_step or self._batches.steps <= 1:
            return self.later.get(key)
        return scheduler.last_epoch, self._called_at.get(key, self._batches.done_by_job())

    def state_dict(self) -> dict[str, Any]:
        plan = self._batches.plan
        before = plan.before if self._before is None and self._batches.passes else self._before
        return {"before": before, "steps": list(self._steps.values()), "batches": plan.batches,
                "later": list(map(self._later_start, self._schedulers))}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        self.needs_first_epoch = state["before"] is None and any(self._steps.values())
        plan = self._batches.plan
        if state["before"] is not None and plan.batches in (state["batches"], plan.total):  # or it has more steps
            self._before, self._steps = state["before"], dict(zip(self._steps, state["steps"], strict=False))
            if not self._batches.taken:  # otherwise this worker's calls have been counted since an earlier start
                self.later = {key: each for key, each in zip(self._steps, state.get("later", ()), strict=False) if each}


class LoopSchedules(Schedules):
    """For a hand-written loop, which may keep its schedulers anywhere: adds those that it steps between batches."""

    def __init__(self, batches: Batches, clock: Clock, optimizers: list[Any], start: Start,
                 decisions: Decisions) -> None:
        super().__init__(decisions)
        self._batches, self._clock, self._optimizers, self.start = batches, clock, optimizers, start
        self.repeats = False  # the script is in an epoch that its schedulers have counted already
        self.on_batch_step: Callable[[Any], None] = lambda _: None  # gets a scheduler that follows the batches
        # Of a scheduler, if others are stepped between batches.
        self.around_epoch_step: Callable[[Any], contextlib.AbstractContextManager[Any]] = contextlib.nullcontext
        self._in_this_pass: set[int] = set()  # the schedulers that the script has stepped once for the epoch
        self._in_earlier_pass: set[int] = set()
        self._loads = 0  # of the clock, at the last count
        self._done = self._own = 0  # batches of the job, and of this worker
        self._calls: dict[int, int] = {}
        self._idle_after: dict[int, int] = {}  # the own batches by which the script's next call is expected
        self._between_steps: set[int] = set()  # those that it has called for a batch without a step
        self._kept: list[tuple[dict[str, Any], float]] = []  # parameter groups and their rates
        self.is_made_in_loop: Callable[[Any], bool] = lambda _: False
        self._new: list[Any] = []  # such schedulers, until the end of their first epoch
        # For those that begin in a later pass: the job's batches before its epoch, and this worker's before it.
        self._counted_from: dict[int, tuple[int, int]] = {}

    def finish(self) -> None:
        """Follows the last batches of other workers, except with schedulers that the script has stopped stepping."""
        for key, (scheduler, _, _) in self._added.items():
            if self._batches.taken <= self._idle_after[key]:
                self.follow(scheduler)

    def after_pass(self) -> None:
        self._keep_rates() if self._batches.goes_on else self._complete_epoch()

    def _complete_epoch(self) -> None:
        """The job may have more batches in it. But a script never steps a warm-up of this epoch again."""
        batches, new, self._new = self._batches, self._new, []
        with changed(self, _done=max(self._count(), 0 if batches.over else (batches.epoch + 1) * batches.plan.batches)):
            for scheduler in new:
                if batches.taken <= self._idle_after[id(scheduler)]:
                    self.follow(scheduler)

    def begin_pass(self, again: bool) -> None:
        """`again`: of the same epoch, for which a scheduler makes only one step."""
        self._in_earlier_pass = self._in_earlier_pass | self._in_this_pass if again else set()
        self._in_this_pass = set()

    def _keep_rates(self) -> None:
        self._new = []  # the script makes them again
        self._kept = [(group, float(group["lr"])) for each in self._optimizers for group in each.param_groups
                      if group.get("lr") is not None]

    def end_pass(self) -> None:
        """Undoes the rates that the script has set for its next epoch, if it gets the same one again."""
        kept, self._kept = self._kept, []
        for group, rate in () if self.repeats or self._batches.stepped_behind_pass else kept:
            group.update(settings_for(group, {"lr": rate}))

    def _intercept(self, scheduler: Any, step: Callable[[], Any], has_arguments: bool) -> Any:
        if not is_scheduler(scheduler) and self._batches.goes_on and not self.repeats:
            return None  # it gets a metric, of which the epoch's last pass has one too
        if self._batches.in_pass or self._following or not self._added or not is_scheduler(scheduler):
            return super()._intercept(scheduler, step, has_arguments)
        with self.around_epoch_step(scheduler):
            return super()._intercept(scheduler, step, has_arguments)

    def _takes_step(self, scheduler: Any) -> bool:
        if not (is_scheduler(scheduler) and scheduler.last_epoch >= 0
                and any(unwrap(scheduler.optimizer) is each for each in self._optimizers)):
            return False
        ends_pass = self._batches.stepped_behind_pass and id(scheduler) in self._added
        if not (self._batches.in_pass or ends_pass):
            if not (skips := self.repeats or self._batches.goes_on or id(scheduler) in self._in_earlier_pass):
                self._in_this_pass.add(id(scheduler))
            return skips
        if self._batches.extra:
            self.follow(scheduler)
            return True
        batches, key = self._batches, id(scheduler)
        first, before = self.start.of(scheduler)
        if key not in self._added and self.is_made_in_loop(scheduler):
            self._new.append(scheduler)
            if earlier := batches.taken - batches.in_this_pass:
                self._counted_from[key] = batches.epoch * batches.plan.batches, earlier
        before, earlier = self._counted_from.get(key, (before, 0))
        taken = max(batches.taken - earlier, 1)
        # With gradient accumulation there is one call for several batches. accelerate makes one for each process.
        self._calls[key] = self._calls.get(key, 0) + 1
        calls = min(self._calls[key], taken * batches.ranks.size * batches.world)
        if not batches.has_stepped:
            self._between_steps.add(key)
        self._idle_after[key] = earlier + taken + -(-taken // calls)
        self.add(scheduler, lambda: first + self._calls_of_job(key, before, calls, taken))
        self.follow(scheduler)
        self.start.note_call(scheduler, self._done)
        self.on_batch_step(scheduler)
        return True

    def _calls_of_job(self, key: int, before: int, calls: int, taken: int) -> int:
        """Since the batch `before`, if this worker has made so many calls for the batches that it has `taken`."""
        done, steps, own_steps = self._count(), self._clock.steps, self._batches.steps
        by_batches = (done - before) * calls // taken
        if steps.accumulated == 1 or not own_steps:
            return by_batches
        # This worker may have had more or less than its share of the short steps that end an epoch.
        by_steps = max((steps.made_by(done) - steps.made_by(before)) * -(-calls // own_steps),
                       min(calls, by_batches))
        follows_steps = self._batches.shares_short_steps and key not in self._between_steps and calls % own_steps == 0
        return by_steps if follows_steps else min(by_batches, by_steps)

    def _count(self) -> int:
        """The job's batches. Those of other workers are known up to a second late."""
        own, self._own = self._batches.taken - self._own, self._batches.taken
        if self._loads != self._clock.loads:
            self._loads, self._done = self._clock.loads, 0
        known = self._batches.done_by_job()  # without the batches that no step has followed yet
        counted = min(max(self._done, min(self._batches.plan.before, known)) + own, self._batches.most_done)
        self._done = min(max(known, self._done, counted), self._batches.total)
        return self._done


class EpochSchedules:
    """The schedulers in `carry` that a hand-written loop steps once an epoch."""

    def __init__(self, carry: list[Any], start: int) -> None:
        """Before they get the job's state. `start`: the script's first epoch."""
        self._carry = carry
        # A script may count its epochs from 1, while a scheduler begins at 0.
        self._behind = [max(start - each.last_epoch, 0) if is_scheduler(each) else 0 for each in carry]
        self._factors: list[list[float]] = [[] for _ in carry]  # see `around_step`

    def state_dict(self) -> dict[str, Any]:
        return {"behind": self._behind, "factors": self._factors}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        self._behind, self._factors = state["behind"], state.get("factors", self._factors)

    @contextlib.contextmanager
    def around_step(self, scheduler: Any) -> Iterator[None]:
        """Keeps the factors by which it changes the rates, to undo only that and not what other schedulers did."""
        numbers = [at for at, each in enumerate(self._carry) if each is scheduler]
        groups = scheduler.optimizer.param_groups if numbers else []
        before = [float(each["lr"] or 0) for each in groups]  # Adafactor may have none
        steps = scheduler.last_epoch
        yield
        for at in numbers if scheduler.last_epoch != steps else ():  # it makes none in an epoch that is repeated
            self._factors[at] = [rate and float(each["lr"]) / rate for each, rate in zip(groups, before, strict=True)]

    def skip(self, first: int, end: int) -> None:
        """Steps them through the epochs that have passed without this worker."""
        for scheduler, behind in zip(self._carry, self._behind, strict=True):
            if is_scheduler(scheduler) and scheduler.last_epoch == first - behind:
                follow(scheduler, end - behind)

    def snapshot(self, epoch: int) -> list[Any]:
        """At the beginning of this epoch: the state of each, and the rates that it has set."""
        self._factors = [[] for _ in self._carry]
        return [copy.deepcopy([carried.state_of(each), [{key: value for key, value in group.items() if key != "params"}
                                                        for group in each.optimizer.param_groups]])
                if is_scheduler(each) and each.last_epoch == epoch - behind else None
                for each, behind in zip(self._carry, self._behind, strict=True)]

    def forget(self, scheduler: Any, snapshot: list[Any]) -> None:
        """It counts batches, so its first step is not that of an epoch."""
        for at, each in enumerate(self._carry[:len(snapshot)]):
            if each is scheduler:
                snapshot[at] = None

    def undo_last_step(self, snapshot: list[Any]) -> None:
        """For those that a donor had already stepped for the next epoch."""
        for scheduler, state, factors in zip(self._carry, snapshot, self._factors, strict=True):
            if state is not None and scheduler.last_epoch == state[0]["last_epoch"] + 1:
                carried.load(scheduler, state[0], "", {})
                for at, group in enumerate(scheduler.optimizer.param_groups):
                    values = {"lr": float(group["lr"]) / factors[at]} if factors and factors[at] else state[1][at]
                    group.update(settings_for(group, {key: values[key] for key in values if key not in PROGRESS}))
