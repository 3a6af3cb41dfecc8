"""The one worker that evaluates, saves and logs, and how another worker takes over from it."""
from __future__ import annotations

import json
from collections.abc import Iterable
from typing import Any

from .._sidecar.activity import Place
from .._sidecar.connection import Connection
from .clock import Clock


class Chief:
    """Every worker has one. It is `active` once it has begun to do the work of the worker's `Role`.

    The chief publishes its state, with the step up to which it has done all that was due. Its successor continues from
    that step, so it makes up for what a lost chief had not finished. Frameworks override the last three methods.
    """

    def __init__(self, connection: Connection, clock: Clock) -> None:
        self._connection, self._clock = connection, clock
        self.active: bool | None = None  # None before the first `update`
        self._changed = False  # the state is to be published
        self.step = clock.step  # the step number that the script sees
        self._before = self._done = clock.step  # up to which all is done: before `step`, and with it
        self._published = clock.step  # the same, as far as all workers know
        self._term = 0  # in which it has become active
        self._text = ""  # of the state that was loaded last

    def update(self) -> None:
        """Loads the chief's state, takes or gives up the role, and publishes."""
        connection, role = self._connection, self._connection.role
        if self.active and self._term != role.term:  # another worker may have had the role meanwhile
            self._change_role(False)
        self.read()
        active = role.is_named
        if active and not (self.active or self._text or self._clock.over):
            active = connection.group.agree(role.may_be_first())
        if active != self.active:
            self._change_role(active)
        self.publish()

    def read(self) -> None:
        """Loads the chief's state, if that is new."""
        if not self.active and self._connection.chief_state != self._text:
            self._text = self._connection.chief_state
            state = json.loads(self._text)
            self._published = round(state["epochs"] * self._clock.steps.per_epoch)
            self.load_state(state)

    def _change_role(self, active: bool) -> None:
        self.set_role(active)
        self.active, self._changed, self._done = active, True, self._published
        self._term = self._connection.role.term

    def keep_role(self) -> None:
        """All ranks call it before the chief may write. It then keeps its role until it takes its next batch.

        A chief that has lost its role while it was stalled has got no message yet, and gives the role up here.
        """
        connection = self._connection
        if not self.active:
            return
        if connection.group.agree(connection.role.may_write()):
            connection.activity.enter(Place.EVALUATION)
        else:
            connection.role.give_up()
            self._change_role(False)

    def may_write(self) -> bool:
        """Like `keep_role`, but a single rank may ask."""
        return bool(self.active) and self._connection.role.may_write()

    def check_role(self) -> None:
        """Like `keep_role`, for the start of a step, during which the chief can lose its role."""
        self.keep_role()
        self._connection.activity.enter(Place.STEP)

    def note_change(self) -> None:
        """The next `publish` is to send the state."""
        self._changed = True

    def publish(self) -> None:
        """Call it only when all that is due at `step` has been done."""
        if self.active and self._changed:
            self._changed, self._published = False, self._done
            self._connection.publish(self.text())

    def text(self) -> str:
        return json.dumps(self.state(), default=float)

    def advance(self, stops: Iterable[int] = ()) -> int:
        """Moves `step` to the job's step, and returns it. Call it after `Clock.advance`.

        `stops`: for each interval of the script, the last step at which it was due. If the job has passed some since
        the previous call, `step` is the earliest of them, so that each gets a step with its own number.
        """
        self.update()
        self.keep_role()
        return self._move(stops)

    def _move(self, stops: Iterable[int]) -> int:
        now, over = self._clock.step, self._clock.over
        self._before = min(self._done, now - 1) if over else self._done  # no earlier chief had the final model
        after = self._before if self.active else max(self._before, self.step)  # only a chief makes up for steps
        self.step = now if over or not stops else min((each for each in stops if each > after), default=now)
        self._done = max(self._before, self.step)
        return self.step

    def go_back(self) -> None:
        """The clock was set back, so everything after its step is due again."""
        self._done = self._published = self._clock.step
        self._changed = True

    def due(self, step: int) -> bool:
        """Whether this worker is to do now what was planned for `step`."""
        return bool(self.active) and self._before < step <= self.step

    def state(self) -> dict[str, Any]:
        return {"epochs": self._done / self._clock.steps.per_epoch}  # workers of other sizes count other steps

    def load_state(self, state: dict[str, Any]) -> None:
        """Called on all other workers."""

    def set_role(self, active: bool) -> None:
        """Called before `active` changes."""
