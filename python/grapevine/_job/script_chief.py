"""The chief of a hand-written loop."""
from __future__ import annotations

import json
from typing import Any

from .._sidecar.connection import Connection
from .._sidecar.protocol import MOST_CHIEF_STATE
from .chief import Chief
from .chief_carry import ChiefCarry
from .clock import Clock, last_multiple
from .schedules import Plateaus

_MOST_CARRY = MOST_CHIEF_STATE - 250  # characters, with the plateaus; the rest is for the chief's own numbers


class ScriptChief(Chief):
    """It also publishes its turns, its plateaus and the `carry` objects."""

    def __init__(self, connection: Connection, clock: Clock, carry: ChiefCarry, plateaus: Plateaus) -> None:
        super().__init__(connection, clock)
        self._carry, self._plateaus = carry, plateaus
        plateaus.is_chief, plateaus.on_step = lambda: bool(self.active), self.note_change
        self.turn = 0  # the first epoch whose turn no chief has finished
        self.takes_turns = False  # the script calls turn(), here or on an earlier chief
        self.order: list[int] | None = None  # the chief's last epoch, and a digest of its sequence of batches in that
        self._intervals: set[int] = set()  # that the script has asked for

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
        self._intervals.add(every)
        if due := self.due(last_multiple(self.step, every)) and self.may_write():
            self.note_change()
        return due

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
        self._carry.note_loaded()

    def state(self) -> dict[str, Any]:
        plateaus = self._plateaus.state_dict()
        return {**super().state(), **self._carry.publish(_MOST_CARRY - len(json.dumps(plateaus))), "turn": self.turn,
                "takes_turns": self.takes_turns, "plateaus": plateaus, "order": self.order}

    def load_state(self, state: dict[str, Any]) -> None:
        self.turn = max(self.turn, state["turn"])
        self.takes_turns |= state["takes_turns"]
        self.order = state["order"]
        self._carry.follow(state)
        self._plateaus.follow(state["plateaus"])

    def set_role(self, active: bool) -> None:
        self._before = self.step  # nothing is due until the next `advance`
        if active:
            self._carry.take_over()
        else:
            self._carry.note_not_chief()
