"""Keeps the schedulers of Lightning's Trainer at the job's step, also those that a callback adds or replaces."""
from __future__ import annotations

import copy
import math
import sys
import types
from typing import Any

from .._checks import is_scheduler
from .._compat.lightning import Swa
from .._job import carry
from .._job.clock import Steps
from .._weights.state import settings_for
from .loop import Loop

NEVER = sys.maxsize  # as an interval


class Schedulers:
    """Its state is that of the added schedulers. A new worker loads each when its own callback has added it too."""

    def __init__(self, trainer: Any, steps: Steps, stochastic: list[Swa]) -> None:
        self._trainer, self._steps, self._stochastic = trainer, steps, stochastic
        self._loop: Loop | None = None  # from `begin` on
        self._known: list[Any] = []  # schedulers
        self._frequencies: dict[int, tuple[Any, int]] = {}  # each config and its own frequency, by its id()
        self._added: dict[int, tuple[Any, int]] = {}  # by place in the Trainer's list: a scheduler and its offset
        self._received: dict[int, dict[str, Any]] = {}  # by that place: states that are not loaded yet
        self._epoch = -1  # of the last batch

    def begin(self, loop: Loop) -> None:
        """Follows the schedulers that the module has configured."""
        self._loop = loop
        for place, config in self._new():
            self._follow(place, config, 0, loop.step)

    def begin_batch(self) -> None:
        loop = self._loop
        assert loop is not None
        self.update(loop.step if loop.epoch == self._epoch else loop.epoch_start)
        self._epoch = loop.epoch
        if kinds := ", ".join(each["kind"] for each in self._received.values()):
            loop.worker.connection.warn("SchedulerMissing", f"a callback has added the scheduler {kinds} in other "
                                        "workers but not in this one, whose learning rate now stays as it is; a worker "
                                        "may join late or skip epochs, so compare the epoch or step with >= instead of "
                                        "==")

    def update(self, step: int) -> None:
        """Follows the schedulers that are new since the last call. They count from this step."""
        assert self._loop is not None
        for place, config in self._new():
            scheduler, every = config.scheduler, self._every(config)
            offset = getattr(scheduler, "last_epoch", 0) - step // every
            if self._received.get(place, {}).get("kind") == type(scheduler).__name__:
                state = self._received.pop(place)
                if config.interval == "epoch" or self._steps.per_epoch in (state["per_epoch"], self._steps.total):
                    offset = state["offset"]
                    _load(scheduler, state["state"])
            for each in self._stochastic:
                if (made := each.steps_of(scheduler)) is not None:  # this worker may have skipped its first epochs
                    offset = scheduler.last_epoch - made - each.callback.swa_start
            self._added[place] = scheduler, offset
            self._follow(place, config, offset, step)
            self._loop.schedules.follow()

    def _new(self) -> list[tuple[int, Any]]:
        if not self._trainer.lightning_module.automatic_optimization:  # the module steps them itself
            return []
        return [(place, config) for place, config in enumerate(self._trainer.lr_scheduler_configs)
                if not config.reduce_on_plateau and not any(config.scheduler is each for each in self._known)]

    def _every(self, config: Any) -> int:
        """The job's steps for one of the scheduler. Keeps Lightning from stepping it."""
        if config.frequency != NEVER:
            self._frequencies[id(config)] = config, config.frequency
            config.frequency = NEVER
        frequency, accumulated = self._frequencies[id(config)][1], self._steps.accumulated
        return (self._steps.per_epoch * frequency if config.interval == "epoch"
                else math.lcm(accumulated, frequency) // accumulated)

    def _follow(self, place: int, config: Any, offset: int, step: int) -> None:
        """`offset`: the scheduler's `last_epoch` as it would be at the job's step 0. `step`: where it is now."""
        loop = self._loop
        assert loop is not None
        scheduler, every = config.scheduler, self._every(config)
        self._known.append(scheduler)
        counter = types.SimpleNamespace(last_epoch=offset + step // every)  # for a scheduler that is not PyTorch's
        last = min((each.callback.swa_start * self._steps.per_epoch for each in self._stochastic
                    if each.steps_of(scheduler) is None), default=NEVER)  # at which that callback replaces it

        def due() -> int:
            is_used = any(each.scheduler is scheduler for each in self._trainer.lr_scheduler_configs)
            return offset + min(loop.step, last) // every if is_used and place not in self._received else -NEVER

        def make_step() -> None:
            self._trainer.lightning_module.lr_scheduler_step(scheduler, None)
            counter.last_epoch += 1

        loop.schedules.add(scheduler if is_scheduler(scheduler) else counter, due, make_step)

    def state_dict(self) -> dict[int, dict[str, Any]]:
        return {**{place: {"kind": type(scheduler).__name__, "state": carry.state_of(scheduler), "offset": offset,
                           "per_epoch": self._steps.per_epoch}
                   for place, (scheduler, offset) in self._added.items() if is_scheduler(scheduler)}, **self._received}

    def load_state_dict(self, states: dict[int, dict[str, Any]]) -> None:
        self._received = copy.deepcopy(states)
        for place, (scheduler, _) in self._added.items():  # the job has gone back to a checkpoint
            if self._received.get(place, {}).get("kind") == type(scheduler).__name__:
                _load(scheduler, self._received.pop(place)["state"])


def _load(scheduler: Any, state: dict[str, Any]) -> None:
    """Also sets the rates, which the scheduler's constructor has changed."""
    carry.load(scheduler, state, "", {})
    for group, rate in zip(scheduler.optimizer.param_groups, scheduler.get_last_lr(), strict=True):
        group.update(settings_for(group, {"lr": rate}))
