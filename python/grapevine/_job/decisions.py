"""What the chief's script changes in the optimisers' settings, such as a rate after a validation, holds in all workers.

Each worker watches its settings over the same code, from `begin` to `end`: the code between two epochs, or a step in
which something is due. That code may also have changes that every worker makes, so a worker does not repeat those of
the chief. Once it has got as far as the chief was, it corrects the difference between the chief's changes and its own.

The chief publishes `publication`. The others pass that to `receive`, and call `reach` between their steps. A position
counts epochs or samples, since workers of other sizes count other steps.
"""
from __future__ import annotations

import base64
import contextlib
import json
import math
import zlib
from collections import defaultdict
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from .._sidecar.protocol import MOST_CHIEF_STATE
from .._weights.state import settings_for, settings_of

_MOST_KEPT = 64  # positions for which the chief has not published yet
_MOST_PUBLISHED = MOST_CHIEF_STATE // 2 - 500  # characters; enough for about a thousand parameter groups

Publication = dict[str, Any]


def _is_scalable(value: Any) -> bool:
    return isinstance(value, float) and 0 < abs(value) < math.inf


class _Change(NamedTuple):
    """Of one setting, since the job began."""

    value: Any = None  # after the watched code
    factor: float = 1.0  # of all changes from one float to another, except 0
    others: int = 0  # the number of other changes

    def then(self, old: Any, new: Any) -> _Change:
        if _is_scalable(old) and _is_scalable(new):
            return _Change(new, self.factor * (new / old), self.others)
        return _Change(new, self.factor, self.others + (new != old))


def _changes(of_settings: dict[str, Any]) -> dict[str, _Change]:
    """By the number of the parameter group and the setting's name, as in "0 lr"."""
    return defaultdict(_Change, {name: _Change(*each) for name, each in of_settings.items()})


def _lists(changes: dict[str, _Change]) -> dict[str, list[Any]]:
    return {name: list(each) for name, each in changes.items() if each != _Change()}


def _as_text(changes: dict[str, _Change]) -> str:
    return base64.b64encode(zlib.compress(json.dumps(_lists(changes)).encode())).decode() if _lists(changes) else ""


def _from_text(text: str) -> dict[str, _Change]:
    return _changes(json.loads(zlib.decompress(base64.b64decode(text))) if text else {})


class Decisions:
    """All ranks call each method."""

    def __init__(self, optimizers: list[Any], warn: Callable[[str, str], None] = lambda *_: None) -> None:
        self._optimizers, self._warn = optimizers, warn
        self.are_expected = False  # the chief has made one, or the script has a scheduler that needs a metric
        self._is_watching, self._pauses = False, 0
        self._seen: dict[str, Any] = {}  # the settings, when they were last read
        self._changes = _changes({})
        self._ended_with = _lists(self._changes)
        self.position = -1.0  # of the last `end`
        self._history = {self.position: _changes({})}  # the changes at the positions that the script has not skipped
        self._waiting: list[Publication] = []  # the oldest one that this worker has not reached, and the newest

    def _groups(self) -> list[dict[str, Any]]:
        return [group for each in self._optimizers for group in each.param_groups]

    def _settings(self) -> dict[str, Any]:
        return {f"{number} {name}": list(map(float, value)) if isinstance(value, (tuple, list)) else value
                for number, group in enumerate(self._groups()) for name, value in settings_of(group).items()}

    def begin(self) -> None:
        """Of the watched code, unless that has begun already."""
        if not self._is_watching:
            self._is_watching, self._seen = True, self._settings()

    def end(self, position: float, is_exact: bool = True) -> bool:
        """Returns whether `publication` has other changes than after the last call.

        Without `is_exact`, the script has skipped this position, and has run the code for a later one.
        """
        self._note()
        self._is_watching, self._pauses = False, 0
        self.position = max(self.position, position)  # a new chief repeats earlier turns
        if is_exact:
            self._history[self.position] = _changes(self._changes)
        if len(self._history) > _MOST_KEPT:
            del self._history[sorted(self._history)[1]]
        before, self._ended_with = self._ended_with, _lists(self._changes)
        return before != self._ended_with

    def pause(self) -> None:
        """Until `resume`, changes do not count: those of an optimiser's step, and of a scheduler for each batch."""
        self._note()
        self._pauses += 1

    def resume(self) -> None:
        self._pauses = max(self._pauses - 1, 0)
        if self._is_watching and not self._pauses:
            self._seen = self._settings()

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        self.pause()
        try:
            yield
        finally:
            self.resume()

    def _note(self) -> None:
        if self._is_watching and not self._pauses:
            before, self._seen = self._seen, self._settings()
            for name, value in self._seen.items():
                if value != before.get(name) or name in self._changes:
                    self._changes[name] = self._changes[name].then(before.get(name), value)

    def publication(self, after: float) -> Publication:
        """`after`: the position that a worker has to reach before it follows this."""
        if self._waiting:  # an earlier chief has got further
            return {name: self._waiting[-1][name] for name in ("after", "position", "changes")}
        position, text = self.position, _as_text(self._history.get(self.position, self._changes))
        if len(text) > _MOST_PUBLISHED:
            self._warn("TooManyGroups", "the optimizers have too many parameter groups with settings of their own, so "
                       "what only the chief changes in those does not reach the other workers; use fewer groups")
            position, text = -2, ""  # which no worker has had
        return {"after": max(after, self.position), "position": position, "changes": text}

    def receive(self, publication: Publication) -> None:
        """It may have further entries, for the caller of `reach`."""
        self._waiting[1:] = [publication]

    def reach(self, position: float) -> list[Publication]:
        """The script has run all its code up to here. Follows and returns the publications that waited for that."""
        reached = []
        while self._waiting and self._waiting[0]["after"] <= position and not self._is_watching:
            reached.append(first := self._waiting.pop(0))
            self._follow(first["position"], _from_text(first["changes"]))
        return reached

    def _follow(self, position: float, of_chief: dict[str, _Change]) -> None:
        if (last := max((each for each in self._history if each <= position), default=None)) is None:
            return
        self._history = {each: changes for each, changes in self._history.items() if each >= last}
        names = _lists(of_chief).keys() | _lists(self._history[last]).keys()
        for name, now in self._settings().items() if names else ():
            if name in names:
                self._correct(name, now, self._history[last][name], of_chief[name], is_exact=last == position)

    def _correct(self, name: str, now: Any, own: _Change, wanted: _Change, is_exact: bool) -> None:
        """`own`: at the position of `wanted`, or without `is_exact` at an earlier one."""
        has_changed_since = own[1:] != self._changes[name][1:]
        if has_changed_since and not is_exact:  # perhaps before the chief's position; its next publication will tell
            return
        factor, new = wanted.factor / own.factor, now
        if is_exact and wanted.value == own.value:
            pass  # only the way to it has differed
        elif wanted.others > own.others or wanted.others and is_exact and now == own.value:
            new = now if has_changed_since else wanted.value
        elif _is_scalable(now) and not math.isclose(factor, 1):
            new = now * factor
        if new != now:
            self.are_expected = True
            number, key = name.split(" ", 1)
            group = self._groups()[int(number)]
            group.update(settings_for(group, {key: tuple(new) if isinstance(new, list) else new}))
        for changes in (self._changes, *self._history.values()):
            each = changes[name]
            changes[name] = _Change(each.value if new == now else None, each.factor * factor,
                                    each.others + wanted.others - own.others)

    def state_dict(self) -> dict[str, Any]:
        self._note()
        return {"position": self.position, "changes": _lists(self._changes), "are_expected": self.are_expected,
                "history": [[position, _lists(changes)] for position, changes in self._history.items()],
                "waiting": [self.publication(0)] if self._waiting else []}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        """After the optimisers' state, which has these changes."""
        self.position, self._changes = state["position"], _changes(state["changes"])
        self._history = {position: _changes(changes) for position, changes in state["history"]}
        self.are_expected |= state.get("are_expected", False)
        self._waiting = self._waiting or list(state["waiting"])
        self._seen = self._settings()
