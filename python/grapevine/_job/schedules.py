"""Learning-rate schedules that a script steps after each batch: they count the batches of all members."""

from __future__ import annotations

import functools
import warnings
from collections.abc import Callable
from typing import Any

from torch.optim.lr_scheduler import LRScheduler

from .._checks import is_scheduler
from .._compat.wrappers import unwrap
from .._data.batches import Batches


def follow(scheduler: Any, due: int, step: Callable[[], Any] | None = None) -> None:
    """Steps a schedule for other members too, until it has made `due` steps. By default it is stepped by `step()`."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # the optimiser may only have stepped in other processes
        while (made := scheduler.last_epoch) < due:
            (step or scheduler.step)()
            if scheduler.last_epoch == made:
                return  # some do not count all their steps: these make one at a time


def hold(scheduler: Any) -> Callable[[], Any]:
    """Makes a schedule ignore `step()` until `release`, and returns what steps it instead."""
    kind, step = type(scheduler), scheduler.step

    class Held(kind):  # type: ignore[misc, valid-type]
        def step(self, *_: Any, **__: Any) -> None:
            pass

    Held.__name__, Held.__qualname__, Held.__module__ = kind.__name__, kind.__qualname__, kind.__module__
    scheduler.__class__ = Held
    return step  # type: ignore[no-any-return]


def release(scheduler: Any) -> None:
    scheduler.__class__ = type(scheduler).__base__


class Schedules:
    def __init__(self, batches: Batches, optimizers: list[Any], first: dict[int, int]) -> None:
        """Takes over the steps of all schedules in this process, since a script may keep them anywhere.

        `first` tells where some schedules stood before they got the job's state, by their id().
        """
        self._batches, self._optimizers, self._first = batches, optimizers, first
        self._made = self._own = 0  # batches: of all members, and of this one
        self._calls: dict[int, int] = {}
        self._asked = self._steps = False
        kinds = [LRScheduler]
        for kind in kinds:
            kinds += (each for each in kind.__subclasses__() if each not in kinds)
        for kind in kinds:
            if "step" in vars(kind):
                kind.step = self._counting(kind.step)  # type: ignore[method-assign]

    def _counting(self, own: Callable[..., None]) -> Callable[..., None]:
        @functools.wraps(own)
        def step(scheduler: Any, *args: Any, **kwargs: Any) -> None:
            if args or kwargs or self._steps or not self._counts(scheduler):
                own(scheduler, *args, **kwargs)
            else:
                self._follow(scheduler)

        return step

    def _counts(self, scheduler: Any) -> bool:
        """Whether it is stepped for batches, and not for an epoch."""
        return ((self._asked or self._batches.in_pass) and is_scheduler(scheduler) and scheduler.last_epoch >= 0
                and any(unwrap(scheduler.optimizer) is each for each in self._optimizers))

    def advance(self, scheduler: Any) -> None:
        self._asked = True
        try:
            scheduler.step()  # accelerate's one knows whether the optimiser has stepped
        finally:
            self._asked = False

    def go_back(self) -> None:
        """To be called when the job goes on from a checkpoint."""
        self._made = 0

    def _count(self) -> int:
        """The batches of all members. The job tells of them once a second, but this member's own count at once."""
        own, self._own = self._batches.taken - self._own, self._batches.taken
        total = self._batches.epochs * self._batches.plan.batches
        self._made = min(max(self._batches.done_by_job(), self._made + own), total)
        return self._made

    def _follow(self, scheduler: Any) -> None:
        """Steps it as often as one process would have done it by now."""
        first = self._first.setdefault(id(scheduler), scheduler.last_epoch)
        # A script that gathers gradients steps its schedule once in several batches. accelerate steps it once for
        # each rank.
        calls = self._calls[id(scheduler)] = self._calls.get(id(scheduler), 0) + 1
        taken = max(self._batches.taken, 1)
        due = first + self._count() * min(calls, taken * self._batches.ranks.size) // taken
        self._steps = True
        try:
            follow(scheduler, due)
        finally:
            self._steps = False
