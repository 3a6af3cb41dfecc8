"""The chief of a hand-written loop."""
from __future__ import annotations

from collections.abc import Callable
from typing import Any

from .._sidecar.connection import Connection
from .._sidecar.protocol import MOST_CHIEF_STATE
from .chief_carry import ChiefCarry
from .clock import Clock, last_multiple
from .deciding_chief import DecidingChief
from .decisions import Decisions

_MOST_CARRY = MOST_CHIEF_STATE - 250  # characters, with the decisions; the rest is for the chief's own numbers
_SHORT = 20  # so many short intervals fit into the script's longest one, or into an epoch with a turn


class ScriptChief(DecidingChief):
    """It also publishes its turns."""

    def __init__(self, connection: Connection, clock: Clock, carry: ChiefCarry, decisions: Decisions,
                 position_of: Callable[[int], float]) -> None:
        """`position_of`: a step, for `decisions`."""
        super().__init__(connection, clock, carry, decisions, _MOST_CARRY)
        self.position_of = position_of
        self.find_position: Callable[[], float] = lambda: position_of(self.step)
        self.turn = 0  # the first epoch whose turn no chief has finished
        self.takes_turns = False  # the script calls turn(), here or on an earlier chief
        self.order: list[int] | None = None  # the chief's last epoch, and a digest of its sequence of batches in that
        self._intervals: dict[int, tuple[int, int]] = {}  # that the script has asked for: the last multiple, and when

    def position(self) -> float:
        return self.find_position()

    def last_evaluation(self, step: int) -> int:
        """Without the intervals that the script has stopped asking for, and without short ones, as for logging."""
        longest = max([*self._intervals, self._clock.steps.per_epoch * self.takes_turns])
        return max((multiple for every, (asked, _) in self._intervals.items()
                    if every * _SHORT > longest and (multiple := last_multiple(step, every)) <= asked + every),
                   default=0)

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

    def reach(self, position: float) -> None:
        if self._watched is not None:  # the script may have changed its objects
            self.note_change()
        super().reach(position)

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
        return {**super().state(), "turn": self.turn, "takes_turns": self.takes_turns, "order": self.order}

    def load_state(self, state: dict[str, Any]) -> None:
        self.turn = max(self.turn, state["turn"])
        self.takes_turns |= state["takes_turns"]
        self.order = state["order"]
        super().load_state(state)

    def set_role(self, active: bool) -> None:
        self._before = self.step  # nothing is due until the next `advance`
        super().set_role(active)
