"""The settings of the optimisers and schedules, as the script has passed them to `join`.

A state records them. If a resumed script passes another value than its checkpoint has recorded, the user has changed
that value, and it replaces the checkpoint's. All other values continue from where training has taken them.

Without a new command or setting, the user has changed nothing, and another value may be a default for a variable that
the shell no longer has. So the checkpoint's values hold, except that a schedule follows a new length of the job.
"""
from __future__ import annotations

import copy
import math
import os
from collections.abc import Callable, Iterator
from typing import Any

from torch.optim.lr_scheduler import ChainedScheduler, LambdaLR

from .._checks import is_scheduler
from .._data.batches import Batches
from .._types import Refused
from .._weights.state import settings_for, settings_of
from .._weights.tensors import some_of
from . import carry as carried
from .schedules import replay

Texts = dict[str, str]  # of values, by their names
Record = dict[str, Any]  # see `Given.record`


def _text(value: Any) -> str:
    """The same for a rate in a float and in a tensor, since that depends on the device."""
    if hasattr(value, "tolist"):
        return _text(value.tolist())
    if isinstance(value, dict):
        return "{" + ", ".join(f"{key}: {_text(each)}" for key, each in value.items()) + "}"
    if isinstance(value, (list, tuple, set)):
        return "[" + ", ".join((sorted if isinstance(value, set) else list)(map(_text, value))) + "]"
    return f"{value:.6g}" if isinstance(value, float) else str(value)


def _texts(values: dict[str, Any]) -> Texts:
    return {name: _text(value) for name, value in values.items()}


def _differing(own: Texts, recorded: Texts) -> list[str]:
    """Other versions of PyTorch have other names, so only common ones count."""
    return [name for name, text in own.items() if recorded.get(name, text) != text]


def _take(texts: Texts, recorded: Texts) -> list[str]:
    """Replaces the texts that differ by the recorded ones. Returns that in words."""
    said = [f"{name} stays {recorded[name]} instead of {texts[name]}" for name in _differing(texts, recorded)]
    texts.update({name: recorded[name] for name in texts.keys() & recorded.keys()})
    return said


def _with_rates(state: dict[str, Any], factors: list[float]) -> dict[str, Any]:
    """That of a scheduler whose parameter groups began with rates that are larger by these factors."""
    rates: dict[str, Any] = {name: [rate * factor for rate, factor in zip(state[name], factors, strict=False)]
                             for name in ("base_lrs", "_last_lr") if name in state}
    parts = [_with_rates(each, factors) for each in state.get("_schedulers", ())]
    return {**state, **rates, **({"_schedulers": parts} if parts else {})}


def _rates(optimizer: Any) -> str:
    return _text([group.get("lr") for group in optimizer.param_groups])


def _counters(schedule: Any, state: dict[str, Any], epoch: int) -> Iterator[tuple[Any, int]]:
    """The schedulers in it that count steps, each with its steps in this state. `epoch`: for a state without any."""
    if isinstance(schedule, ChainedScheduler):
        parts = vars(schedule)["_schedulers"]
        states = state.get("_schedulers") or [state]
        for number, each in enumerate(parts):
            yield from _counters(each, states[min(number, len(states) - 1)], epoch)
    elif is_scheduler(schedule):
        yield schedule, (state if "last_epoch" in state else state.get("_schedulers", [{}])[0]).get("last_epoch", epoch)


class Given:
    def __init__(self, optimizers: list[Any], carry: list[Any], batches: Batches,
                 warn: Callable[[str, str], None]) -> None:
        self._optimizers, self._carry, self._batches, self._warn = optimizers, carry, batches, warn
        self._groups = [list(map(settings_of, each.param_groups)) for each in optimizers]
        # By optimiser, the places of its schedules in `carry`; and the states of those.
        self._schedules = [[at for at, each in enumerate(carry) if carried.is_schedule(each)
                            and each.optimizer.param_groups is optimizer.param_groups] for optimizer in optimizers]
        self._states = {at: copy.deepcopy(carried.state_of(carry[at])) for places in self._schedules for at in places}
        # If the script has loaded a checkpoint of its own, its values are those that training had reached there.
        self._start = [*(bool(getattr(each, "state", None)) for each in optimizers),
                       max((getattr(carry[at], "last_epoch", 0) for at in self._states), default=0)]
        self._of_job: Record | None = None

    def record(self) -> Record:
        """What the values that this worker trains with began as. Another worker's script may have passed that."""
        return self._of_job or self._own()

    def _own(self) -> Record:
        return {"start": [self._batches.plan.before, *self._start], "length": self._batches.total,
                "optimizers": [{"kind": type(each).__name__, "groups": list(map(_texts, groups))}
                               for each, groups in zip(self._optimizers, self._groups, strict=True)],
                "carry": [{"kind": type(each).__name__, "values": _texts(self._states[at])} if at in self._states
                          else None for at, each in enumerate(self._carry)]}

    def take_from_donor(self, recorded: Record | None) -> None:
        self._of_job = recorded

    def check(self, objects: dict[str, Any]) -> None:
        """Raises if the objects of this checkpoint cannot go into the script's."""
        def refuse(what: str) -> None:
            raise Refused(f"the job cannot continue from its checkpoint: {what}; pass the same to join(), or start a "
                          "new job, which can take the weights with grapevine.load_checkpoint()")

        if (world := objects.get("world_size", 1)) != self._batches.world:
            raise Refused(f"the job cannot continue from its checkpoint: its world size is {world}, but the job's is "
                          f"{self._batches.world}; use --set script.worldSize={world}")
        for name, own, stored in (("optimizers", self._optimizers, objects["optimizers"]),
                                  ("further objects", self._carry, objects["carry"])):
            if len(own) != len(stored):
                refuse(f"the number of its {name} is {len(stored)}, but the script's is {len(own)}")
        recorded = objects.get("given", self._own())
        for own, groups, before in zip(self._optimizers, self._groups, recorded["optimizers"], strict=True):
            if type(own).__name__ != before["kind"] and any(
                    name not in before["groups"][0] and name in getattr(own, "defaults", ()) for name in groups[0]):
                refuse(f"its optimizer is {before['kind']}, but the script's is {type(own).__name__}")
        for at, before in enumerate(recorded["carry"]):
            if before is not None and not carried.is_schedule(self._carry[at]):
                refuse(f"it has the scheduler {before['kind']} in place of {type(self._carry[at]).__name__}")

    def replaces(self, at: int, recorded: Record | None) -> bool:
        """Whether the script has another kind of schedule at this place of `carry`, which cannot load the state."""
        before = recorded["carry"][at] if recorded is not None and at in self._states else None
        return before is not None and before["kind"] != type(self._carry[at]).__name__

    def apply(self, objects: dict[str, Any], with_rates: bool) -> None:
        """Call it when this checkpoint has been loaded.

        A scheduler that changes is taken back to the beginning of the epoch, and removed from `objects["before"]`.
        `with_rates`: false if the rates and the schedulers that count steps are the script's already.
        """
        recorded, own = objects.get("given"), self._own()
        self._of_job = None
        if recorded is None and with_rates:
            self._warn("SettingsKept", "the checkpoint is of an earlier release, which has not recorded what the "
                       "script passed to join(), so its learning rates, schedules and other settings of the optimizer "
                       "hold; a change takes effect if you make it after this job's next checkpoint")
        elif recorded is not None and recorded["start"] != own["start"]:
            self._warn_of_held(own, recorded, with_rates)
            self._of_job = recorded if with_rates else None
        elif recorded is not None:
            if os.environ.get("GRAPEVINE_SAME_COMMAND") and with_rates:
                own = self._take_recorded(own, objects)
            for number in range(len(self._optimizers)):
                self._apply_to(number, own, objects, with_rates)
        for at in self._states if with_rates else ():
            if type(self._carry[at]) is LambdaLR:
                self._follow_function(at, objects)

    def _take_recorded(self, own: Record, objects: dict[str, Any]) -> Record:
        """Makes it as if the script had passed the checkpoint's values. Returns its record then."""
        recorded, held = objects["given"], []
        is_resized = own["length"] != recorded.get("length", own["length"])
        for number, (mine, other) in enumerate(zip(own["optimizers"], recorded["optimizers"], strict=True)):
            factors = []  # a schedule that is repeated for a new length begins at the recorded rates
            for given, texts, before in zip(self._groups[number], mine["groups"], other["groups"], strict=False):
                rates = {name: float(before[name]) for name in _differing(texts, before)
                         if name.endswith("lr") and "None" not in (texts[name], before[name])}
                factors.append(rates["initial_lr"] / given["initial_lr"]
                               if "initial_lr" in rates and given["initial_lr"] else 1.0)
                given.update(rates)
                held += _take(texts, before)
            for at in self._schedules[number]:
                if is_resized:
                    self._states[at] = _with_rates(self._states[at], factors)
                    own["carry"][at]["values"] = _texts(self._states[at])
                elif recorded["carry"][at] and not self.replaces(at, recorded):
                    held += _take(own["carry"][at]["values"], recorded["carry"][at]["values"])
        if held:
            self._warn("SettingsKept", f"the run resumes without a new command, so {some_of(list(dict.fromkeys(held)))}"
                       "; to change that, resume it with its command after --")
        self._of_job = own
        return own

    def _apply_to(self, number: int, own: Record, objects: dict[str, Any], with_rates: bool) -> None:
        recorded, optimizer = objects["given"], self._optimizers[number]
        rates, restarts = _rates(optimizer), False
        for group, given, texts, before in zip(optimizer.param_groups, self._groups[number],
                                               own["optimizers"][number]["groups"],
                                               recorded["optimizers"][number]["groups"], strict=False):
            values = {name: given[name] for name in _differing(texts, before) if with_rates or not name.endswith("lr")}
            if "initial_lr" in values and group["initial_lr"]:  # until a schedule that cannot be repeated steps again
                values["lr"] = float(group["lr"]) * values["initial_lr"] / float(group["initial_lr"])
            group.update(settings_for(group, values))
            restarts |= any(name.endswith("lr") for name in values)
        counting, replaced = [], False
        for at in self._schedules[number]:
            schedule, given = self._carry[at], self._states[at]
            names = _differing(own["carry"][at]["values"], (recorded["carry"][at] or {}).get("values", {}))
            replaced |= self.replaces(at, recorded)
            if objects.get("before") and not is_scheduler(schedule):  # the loop cannot take its step back
                objects["before"][at] = None
            if any(_counters(schedule, given, 0)):
                counting.append(at)
                restarts |= bool(names)
            elif names and not self.replaces(at, recorded):
                carried.load(schedule, carried.state_of(schedule) | {name: given[name] for name in names}, "", {})
        if with_rates and (replaced or restarts and counting):
            # A scheduler may ignore the rate that it finds, so the one that has set the rate last is the last again.
            counting.sort(key=lambda at: _text(objects["carry"][at].get("_last_lr")) == rates)
            self._repeat(number, counting, objects)

    def _repeat(self, number: int, places: list[int], objects: dict[str, Any]) -> None:
        """Most schedulers compute a rate from the last one, so they make all their steps again."""
        for group, given in zip(self._optimizers[number].param_groups, self._groups[number], strict=False):
            group.update(settings_for(group, {name: each for name, each in given.items()
                                              if name.endswith(("lr", "_momentum"))}))
        for at in places:
            carried.load(self._carry[at], self._states[at], "", {})
            for scheduler, steps in _counters(self._carry[at], _take_state(at, objects), objects["data_epoch"]):
                replay(scheduler, steps)

    def _follow_function(self, at: int, objects: dict[str, Any]) -> None:
        """No state has the function of a LambdaLR. It has changed if it gives other rates than it has set."""
        def computed() -> list[float]:
            return [float(base) * each(scheduler.last_epoch)
                    for base, each in zip(scheduler.base_lrs, scheduler.lr_lambdas, strict=True)]

        scheduler = self._carry[at]
        last = scheduler.get_last_lr()
        if _text(last) != _rates(scheduler.optimizer) or all(math.isclose(one, other, rel_tol=1e-6)
                                                             for one, other in zip(last, computed(), strict=True)):
            return
        scheduler.last_epoch = _take_state(at, objects)["last_epoch"] - 1
        replay(scheduler, scheduler.last_epoch + 1)

    def _warn_of_held(self, own: Record, recorded: Record, with_rates: bool) -> None:
        """Only of values that training has not changed: the others differ because the script begins elsewhere."""
        found = [(texts, before, _texts(settings_of(group)))
                 for optimizer, mine, other in zip(self._optimizers, own["optimizers"], recorded["optimizers"],
                                                   strict=True)
                 for group, texts, before in zip(optimizer.param_groups, mine["groups"], other["groups"], strict=False)]
        found += [(own["carry"][at]["values"], before["values"], _texts(carried.state_of(self._carry[at])))
                  for at in self._states if (before := recorded["carry"][at]) is not None]
        held = [f"{name} stays {before[name]} instead of {texts[name]}" for texts, before, now in found
                for name in _differing(texts, before) if now.get(name) == before[name]]
        if held and with_rates:
            self._warn("SettingsKept", "the script loads another checkpoint of its own than when the job began, so "
                       f"the values of the job's checkpoint hold: {some_of(list(dict.fromkeys(held)))}; to change "
                       "them, let the script begin as it did then")


def _take_state(at: int, objects: dict[str, Any]) -> dict[str, Any]:
    """That of a scheduler, without the step that a loop has made for an epoch which it begins again."""
    state: dict[str, Any] = objects["carry"][at]
    if not objects.get("before") or (snapshot := objects["before"][at]) is None:
        return state
    objects["before"][at] = None
    return snapshot[0] if snapshot[0]["last_epoch"] + 1 == state["last_epoch"] else state
