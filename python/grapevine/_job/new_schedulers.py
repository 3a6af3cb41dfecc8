"""Schedulers that a script makes inside its loop, so that `join` cannot have them."""
from __future__ import annotations

import weakref
from typing import Any

from .._compat.wrappers import unwrap
from .._data.batches import Batches
from .._sidecar.connection import Connection
from .._weights.state import settings_for


class NewSchedulers:
    """Warns of them: no worker knows how often the script would have stepped one for the batches of the others.

    Most schedulers multiply the rate that they find. So a worker that begins its own or its donor's epoch again
    makes the scheduler from the rates that it began with.
    """

    def __init__(self, connection: Connection, batches: Batches, optimizers: list[Any]) -> None:
        self._connection, self._batches, self._optimizers = connection, batches, optimizers
        self._made: weakref.WeakValueDictionary[int, Any] = weakref.WeakValueDictionary()  # in this worker, by id()
        self._has_made = False  # the script, here or in a donor
        self._pass = 0  # the number of the last one before which this worker has made a scheduler
        self._epoch: int | None = None  # of that pass, or of a donor's
        self._rates_before: list[float | None] = []

    def before_new(self, scheduler: Any, arguments: list[Any]) -> None:
        """`arguments`: of its constructor."""
        if not any(unwrap(given) is each for given in arguments for each in self._optimizers):
            return
        batches, self._has_made = self._batches, True
        self._made[id(scheduler)] = scheduler
        if batches.training and not batches.in_pass and self._pass <= batches.passes:
            if self._epoch == batches.epoch:
                self._set_rates(self._rates_before)
            self._pass, self._epoch, self._rates_before = batches.passes + 1, batches.epoch, self._rates()
        if self._connection.had_peers and batches.place is None:
            self._warn()

    def includes(self, scheduler: Any) -> bool:
        return id(scheduler) in self._made

    def _warn(self) -> None:
        self._connection.warn("SchedulerMadeInLoop", "the script makes a scheduler inside its loop, so a worker "
                              "that joins, resumes or becomes the chief may train at a "
                              "very different learning rate; make all schedulers before the loop, pass them to join(), "
                              "and step a warm-up such as LinearLR in all epochs")

    def _groups(self) -> list[dict[str, Any]]:
        return [group for each in self._optimizers for group in each.param_groups]

    def _rates(self) -> list[float | None]:
        return [None if group.get("lr") is None else float(group["lr"]) for group in self._groups()]

    def _set_rates(self, rates: list[float | None]) -> None:
        for group, rate in zip(self._groups(), rates, strict=False):
            if rate is not None:
                group.update(settings_for(group, {"lr": rate}))

    def state_dict(self) -> dict[str, Any]:
        return {"has_made": self._has_made, "epoch": self._epoch, "rates": self._rates_before,
                "batches": self._batches.plan.batches}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        self._has_made |= state["has_made"]
        if state["batches"] == self._batches.plan.batches:  # a worker of another size may have its own rates
            self._epoch, self._rates_before = state["epoch"], state["rates"]
        if self._has_made:
            self._warn()
