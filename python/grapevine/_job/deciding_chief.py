"""A chief whose changes to optimisers and to the `carry` objects hold in all workers."""
from __future__ import annotations

import json
from typing import Any

from .._sidecar.connection import Connection
from .chief import Chief
from .chief_carry import ChiefCarry
from .clock import Clock
from .decisions import Decisions

_MOST_TO_BEGIN = 1.5  # seconds for the chief to get to a decision; that it evaluates may be reported a second late


class DecidingChief(Chief):
    """Each kind of loop says where the chief may decide something. `Decisions` describes the positions."""

    def __init__(self, connection: Connection, clock: Clock, carry: ChiefCarry, decisions: Decisions,
                 room: int) -> None:
        """`room`: the characters of the chief's state that `carry` and `decisions` may take."""
        super().__init__(connection, clock)
        self._carry, self.decisions, self._room = carry, decisions, room
        self._watched: tuple[float, bool] | None = None
        self._given_up: dict[str, int] = {}  # by `waits`
        self._evaluated_at = 0.0  # seconds into the present wait

    def position(self) -> float:
        """Of the code that the script is in."""
        raise NotImplementedError

    def last_evaluation(self, step: int) -> int:
        """The last step, up to this one, at which the chief evaluates. 0 if there is none."""
        raise NotImplementedError

    def is_awaited(self, held: float) -> bool:
        """Whether this worker's next step needs a decision that is still to come. It has waited for `held` seconds."""
        if not self.decisions.are_expected or self.active or self._connection.role.is_named:
            return False
        self.read()
        step = self.last_evaluation(self._clock.reported)
        return step > max(self._published, 0) and self.waits("step", step, held)

    def waits(self, kind: str, number: int, held: float, most: float = _MOST_TO_BEGIN) -> bool:
        """For this work of the chief: while it evaluates, and otherwise until `most` seconds have once passed."""
        evaluates = self._connection.chief_evaluates
        self._evaluated_at = held if evaluates else min(self._evaluated_at, held)
        if held - self._evaluated_at >= most:
            self._given_up[kind] = number
        return evaluates or self._given_up.get(kind) != number

    def watch(self, position: float, is_exact: bool = True) -> None:
        """The script is about to run code in which the chief may decide something. Every worker calls it."""
        self.decisions.begin()
        self._watched = max(self._watched or (-1.0, False), (position, is_exact))

    def reach(self, position: float) -> None:
        """The script has run all its code up to here."""
        if self._watched is not None:
            if self.decisions.end(*self._watched):
                self.note_change()
            self._watched = None
        self.read()
        self._carry.adopt(self.decisions.reach(position))

    def update(self) -> None:
        super().update()
        self._carry.fetch()

    def state(self) -> dict[str, Any]:
        decisions = self.decisions.publication(self.position())
        return {**super().state(), **self._carry.publish(self._room - len(json.dumps(decisions))), **decisions}

    def load_state(self, state: dict[str, Any]) -> None:
        self._carry.follow(state)
        self.decisions.receive(state)

    def set_role(self, active: bool) -> None:
        if active:
            self._carry.take_over()
        else:
            self._carry.note_not_chief()
