"""Schedulers that a script makes inside its loop, so that `join` cannot have them."""

import contextlib
import weakref
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from .._compat.wrappers import unwrap
from .._data.batches import Batches
from .._sidecar.connection import Connection
from .._weights.state import settings_for


@dataclass
class _Calls:
    scheduler: Any
    first: int = 0  # its steps before the script's first call
    count: int = 0
    batches: int = 0  # of this worker in this pass, by the last call


class NewSchedulers:
    """One that is made before an epoch's batches and stepped only between them follows the job through that epoch.

    Most schedulers multiply the rate that they find. So a worker that joins runs its donor's epoch, and makes the
    scheduler from the rates that the donor had then. Any other use of a new scheduler causes a warning.
    """

    def __init__(self, connection: Connection, batches: Batches, optimizers: list[Any]) -> None:
        self._connection, self._batches, self._optimizers = connection, batches, optimizers
        self._made: weakref.WeakValueDictionary[int, Any] = weakref.WeakValueDictionary()  # all, by their id()
        self._calls: dict[int, _Calls] = {}  # of those for one pass
        self._pass = self._taken = 0  # its number, and this worker's batches before it
        self.epoch: int | None = None  # the last one that had such a pass
        self._rates_before: list[float | None] = []
        self._used_otherwise = False
        self.constructors = 0  # that are running; they call `step` too

    @contextlib.contextmanager
    def around_new(self, scheduler: Any, arguments: list[Any], repeats: bool) -> Iterator[None]:
        """Around a constructor. `repeats`: the script is in an epoch that the rates have behind them."""
        if not any(unwrap(given) is each for given in arguments for each in self._optimizers):
            yield
            return
        batches, rates = self._batches, self._rates()
        self._made[id(scheduler)] = scheduler
        if batches.training and not batches.in_pass and not self._used_otherwise:
            if self._pass <= batches.passes:
                self._calls, self._pass, self._taken = {}, batches.passes + 1, batches.taken
                if not repeats:
                    self._begin_epoch()
            self._calls[id(scheduler)] = _Calls(scheduler)
        self.constructors += 1
        try:
            yield
        finally:
            self.constructors -= 1
        if repeats:
            self._set_rates(rates)

    def _begin_epoch(self) -> None:
        if self.epoch == self._batches.epoch:
            self._set_rates(self._rates_before)
        else:
            self.epoch, self._rates_before = self._batches.epoch, self._rates()

    def note_call(self, scheduler: Any, accumulated: int) -> bool:
        """The script calls its `step`. Returns whether it is one for this pass."""
        batches, calls = self._batches, self._calls.get(id(scheduler))
        if calls is None or not batches.in_pass or batches.passes != self._pass:
            if id(scheduler) in self._made:
                self._used_otherwise = True
                self._warn()
            return False
        if not calls.count:
            calls.first = scheduler.last_epoch
        calls.count, calls.batches = calls.count + 1, batches.taken - self._taken or accumulated
        return True

    def due(self, scheduler: Any, done: int) -> int:
        """Its steps once the job has `done` so many batches."""
        calls = self._calls[id(scheduler)]
        return calls.first + max(self._in_epoch(done) * calls.count // calls.batches, calls.count)

    def end_pass(self) -> list[tuple[Any, int]]:
        """Those that the script has stepped until now, with their steps after the other workers' last batches."""
        batches, found = self._batches, []
        done, own = batches.done_by_job() if batches.over else batches.total, batches.taken - self._taken
        if self._calls and batches.passes == self._pass and own < self._in_epoch(done):
            if not (called := [each for each in self._calls.values() if each.count]):
                self._warn()
            found = [(each.scheduler, self.due(each.scheduler, done)) for each in called
                     if (own - each.batches) * each.count < each.batches]
        self._calls = {}
        return found

    def _in_epoch(self, done: int) -> int:
        plan = self._batches.plan
        start = self._batches.epoch * plan.batches
        return min(done, start + plan.batches) - max(start, plan.before)

    def _groups(self) -> list[dict[str, Any]]:
        return [group for each in self._optimizers for group in each.param_groups]

    def _rates(self) -> list[float | None]:
        return [None if group.get("lr") is None else float(group["lr"]) for group in self._groups()]

    def _set_rates(self, rates: list[float | None]) -> None:
        for group, rate in zip(self._groups(), rates, strict=False):
            if rate is not None:
                group.update(settings_for(group, {"lr": rate}))

    def _warn(self, also_alone: bool = False) -> None:
        if also_alone or self._connection.had_peers:
            self._connection.warn("SchedulerMadeInLoop", "the script makes a scheduler inside its loop, so a worker "
                                  "that joins, skips an epoch or loads a checkpoint may train at another learning "
                                  "rate; make all schedulers before the loop, and pass them to join()")

    def state_dict(self) -> dict[str, Any]:
        return {"epoch": self.epoch, "rates": self._rates_before, "in_pass": bool(self._calls),
                "used_otherwise": self._used_otherwise, "batches": self._batches.plan.batches}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        self._used_otherwise |= state["used_otherwise"]
        if starts_there := not self._batches.passes and state["batches"] == self._batches.plan.batches:
            self.epoch, self._rates_before = state["epoch"], state["rates"]
        if self._used_otherwise or self._calls or state["in_pass"] and not starts_there:
            self._warn(also_alone=True)
