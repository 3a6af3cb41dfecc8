"""Keeps learning rate schedulers where they would be if one process had made the steps of all workers."""

import warnings
from collections.abc import Callable
from typing import Any

from torch.optim.lr_scheduler import OneCycleLR

from .._checks import is_scheduler
from .._compat.torch import intercept_scheduler_steps
from .._compat.wrappers import unwrap
from .._data.batches import Batches


def follow(scheduler: Any, due: int, step: Callable[[], Any] | None = None) -> None:
    """Calls `step`, by default the scheduler's own, until the scheduler has made `due` steps."""
    if isinstance(scheduler, OneCycleLR):
        due = min(due, scheduler.total_steps)  # it raises beyond them
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # the optimiser may only have stepped in other workers
        while (made := scheduler.last_epoch) < due:
            (step or scheduler.step)()
            if scheduler.last_epoch == made:
                return  # it does not count all its steps, so it makes one for each call


class Schedules:
    """Schedulers that follow the job. However often their `step()` is called, they make only the steps that are due."""

    def __init__(self) -> None:
        self._added: dict[int, tuple[Any, Callable[[], int], Callable[[], Any] | None]] = {}  # by the scheduler's id()
        self._following = False
        intercept_scheduler_steps(lambda scheduler: not self._following and self._on_step(scheduler))

    def add(self, scheduler: Any, due: Callable[[], int], step: Callable[[], Any] | None = None) -> None:
        """`due` returns the scheduler's number of steps at the job's current progress."""
        self._added[id(scheduler)] = scheduler, due, step

    def follow(self, only: Any = None) -> None:
        self._following = True
        try:
            for scheduler, due, step in self._added.values():
                if only is None or only is scheduler:
                    follow(scheduler, due(), step)
        finally:
            self._following = False

    def _on_step(self, scheduler: Any) -> bool:
        return id(scheduler) in self._added


class BatchSchedules(Schedules):
    """For a hand-written loop, which may keep its schedulers anywhere: adds those that it steps between batches."""

    def __init__(self, batches: Batches, optimizers: list[Any], first: dict[int, int],
                 repeats: Callable[[], bool]) -> None:
        """`first`: the steps of some schedulers before they got the job's state, by their id().

        `repeats`: whether the script is in an epoch that its schedulers have counted already.
        """
        super().__init__()
        self._batches, self._optimizers, self._first, self._repeats = batches, optimizers, first, repeats
        self._done = self._own = 0  # batches of all workers, and of this one
        self._calls: dict[int, int] = {}
        self._idle_after: dict[int, int] = {}  # the own batches by which the script's next call is expected
        self._asked = False

    def advance(self, scheduler: Any) -> None:
        self._asked = True
        try:
            scheduler.step()  # accelerate's wrapper knows whether the optimiser has stepped
        finally:
            self._asked = False

    def finish(self) -> None:
        """Follows the last batches of other workers, except with schedulers that the script has stopped stepping."""
        for key, (scheduler, _, _) in self._added.items():
            if self._batches.taken <= self._idle_after[key]:
                self.follow(scheduler)

    def go_back(self) -> None:
        """The job resumes from a checkpoint."""
        self._done = 0

    def _on_step(self, scheduler: Any) -> bool:
        if not (is_scheduler(scheduler) and scheduler.last_epoch >= 0
                and any(unwrap(scheduler.optimizer) is each for each in self._optimizers)):
            return False
        if not (self._asked or self._batches.in_pass):
            return self._repeats()
        if self._batches.extra:
            self.follow(scheduler)
            return True
        key, taken = id(scheduler), max(self._batches.taken, 1)
        first = self._first.setdefault(key, scheduler.last_epoch)
        # With gradient accumulation there is one call for several batches. accelerate makes one for each rank.
        self._calls[key] = self._calls.get(key, 0) + 1
        calls = min(self._calls[key], taken * self._batches.ranks.size)
        self._idle_after[key] = taken + -(-taken // calls)
        self.add(scheduler, lambda: first + self._count() * calls // taken)
        self.follow(scheduler)
        return True

    def _count(self) -> int:
        """The batches of all workers since the script's start. Those of others are known up to a second late."""
        own, self._own = self._batches.taken - self._own, self._batches.taken
        total = self._batches.plan.total or self._batches.epochs * self._batches.plan.batches
        self._done = min(max(self._batches.done_by_job(), self._done + own), total)
        return self._done - self._batches.plan.before
