"""The chief of a hand-written loop."""
from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any

from .._sidecar.connection import Connection
from .._sidecar.protocol import MOST_CHIEF_STATE
from .chief import Chief
from .chief_carry import ChiefCarry
from .clock import Clock, last_multiple
from .decisions import Decisions

_MOST_CARRY = MOST_CHIEF_STATE - 250  # characters, with the decisions; the rest is for the chief's own numbers


class ScriptChief(Chief):
    """It also publishes its turns, its decisions and the `carry` objects."""

    def __init__(self, connection: Connection, clock: Clock, carry: ChiefCarry, decisions: Decisions,
                 position_of: Callable[[int], float]) -> None:
        """`position_of`: a step, for `decisions`."""
        super().__init__(connection, clock)
        self._carry, self.decisions = carry, decisions
        self.position_of = position_of
        self.position: Callable[[], float] = lambda: position_of(self.step)  # of the code that the script is in
        self._watched: tuple[float, bool] | None = None
        self.turn = 0  # the first epoch whose turn no chief has finished
        self.takes_turns = False  # the script calls turn(), here or on an earlier chief
        self.order: list[int] | None = None  # the chief's last epoch, and a digest of its sequence of batches in that
        self._intervals: dict[int, tuple[int, int]] = {}  # that the script has asked for: the last multiple, and when

    def update(self) -> None:
        super().update()
        self._carry.fetch()

    def next_step(self) -> int:
        """Like `advance`, with the intervals that the script has asked for. It writes only once one is due."""
        self.update()
        return self._move([last_multiple(self._clock.step, every) for every in self._intervals])

    def has_work(self) -> bool:
        """Whether any of these intervals is due."""
        return any(self.due(last_multiple(self.step, every)) for every in self._intervals)

    def interval_due(self, every: int) -> bool:
        multiple = last_multiple(self.step, every)
        if due := self.due(multiple) and self.may_write():
            self.note_change()
        if self._intervals.get(every, (None,))[0] != multiple:
            self._intervals[every] = multiple, self.step
        if due or self._intervals[every][1] == self.step:
            position = self.position_of(multiple)
            self.watch(min(position, self.position()), multiple == self.step and position <= self.position())
        return due

    def watch(self, position: float, is_exact: bool) -> None:
        """Every worker calls it where the chief may decide something: see `Decisions`."""
        self.decisions.begin()
        self._watched = max(self._watched or (-1.0, False), (position, is_exact))

    def reach(self, position: float) -> None:
        """The script has run all its code up to here."""
        if self._watched is not None:
            self.decisions.end(*self._watched)
            self._watched = None
            self.note_change()
        self.read()
        self._carry.adopt(self.decisions.reach(position))

    def begin_turn(self) -> bool:
        """False unless this worker may write. The others learn of the turn at once, since they may have to wait."""
        if writes := self.may_write():
            self.takes_turns = True
            self.note_change()
            self.publish()
        return writes

    def end_turn(self) -> None:
        self.turn += 1
        self.note_change()

    def note_order(self, epoch: int, digest: int) -> None:
        if self.order != [epoch, digest]:
            self.order = [epoch, digest]
            self.note_change()

    def go_back(self) -> None:
        super().go_back()
        self._carry.note_loaded(self.decisions.position)

    def state(self) -> dict[str, Any]:
        decisions = self.decisions.publication(self.position())
        return {**super().state(), **self._carry.publish(_MOST_CARRY - len(json.dumps(decisions))), **decisions,
                "turn": self.turn, "takes_turns": self.takes_turns, "order": self.order}

    def load_state(self, state: dict[str, Any]) -> None:
        self.turn = max(self.turn, state["turn"])
        self.takes_turns |= state["takes_turns"]
        self.order = state["order"]
        self._carry.follow(state)
        self.decisions.receive(state)

    def set_role(self, active: bool) -> None:
        self._before = self.step  # nothing is due until the next `advance`
        if active:
            self._carry.take_over()
        else:
            self._carry.note_not_chief()
