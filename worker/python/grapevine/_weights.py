"""The model's weights on their way between this script and its worker process."""

from __future__ import annotations

import enum
import math
import time
from collections.abc import Callable

from ._box import Box
from ._group import Group
from ._options import Options
from ._outer import OuterStep
from ._socket import Message

# The largest share of the steps' time that handing over weights may take, with and without other members.
_EXCHANGE_SHARE = 0.03
_ALONE_SHARE = 0.01
# With fewer steps between exchanges, the next hand-over brings a change about as soon as fetching it would.
_LEAST_TO_FETCH = 4
# From so many steps between hand-overs on, every second one is better spent on fetching than on another exchange.
_LEAST_TO_HALVE = 10
_MEMORY = 0.9  # the weight of earlier steps in the measured step time


class _At(enum.Enum):
    """Where the box is. Whoever got it last owns it until it is handed over."""

    WORKER = "the worker has it, or will get it as soon as this script has read a message"
    HERE = "the script has it, with other members' changes to add"
    ADDED = "the script has it, and has added the changes"
    LEAVING = "the script's weights are in it, but a GPU may still be writing them"


class Weights:
    """Hands the box over once in several steps, so that exchanges cost little.

    Each of these hand-overs owes an exchange. Where they are rare, another one fetches what an exchange has changed as
    soon as that has ended: late changes cost accuracy, as late gradients do.
    """

    def __init__(self, box: Box, options: Options, group: Group, hand_over: Callable[[Message], None]) -> None:
        """`hand_over` tells the worker that it has the box, with these fields of "post"."""
        self.box = box
        self.outer = OuterStep.of(options, box.places)
        self._every = self.outer.every if self.outer is not None else options.every
        self._group = group
        self._hand_over = hand_over
        self._at = _At.WORKER
        self._steps = 0  # since the last exchange began
        self._stepped_outer = False  # since then
        self._fetches_left = 0  # until the next one begins
        self._mixed = False  # the worker has a change to fetch
        self._fetches = False  # the box is leaving only for that
        self._step_seconds = 0.0
        self._stepped_at: float | None = None
        # Processor time of the last one, in both processes. Time spent waiting for a core would say little about its
        # cost, and on a busy machine it is many times as long.
        self._exchange_seconds = 0.0

    @property
    def step_seconds(self) -> float:
        """0 before the second step."""
        return self._step_seconds

    def receive(self, add: bool, seconds: float) -> None:
        """The worker has handed over the box. `add`: it has changes to add, not the weights themselves."""
        self._exchange_seconds += seconds
        self._at = _At.HERE if add else _At.ADDED
        self._mixed = False
        if add:
            self.box.load()
        else:
            self.replace()

    def note_mixed(self) -> None:
        """An exchange has changed the worker's weights since it handed over the box."""
        self._mixed = True

    def replace(self) -> None:
        """Takes the weights in the box as they are."""
        self.box.take()
        if self.outer is not None:
            self.outer.restart()

    def write(self) -> None:
        """Writes the weights into the box, which the worker then has."""
        self.box.put()
        self.box.wait()
        self._at = _At.WORKER

    def note_step(self, members: int) -> None:
        """An optimiser has made a step."""
        now = time.perf_counter()
        if self._stepped_at is not None:
            seconds = now - self._stepped_at
            known = self._step_seconds
            self._step_seconds = _MEMORY * known + (1 - _MEMORY) * seconds if known else seconds
        self._steps += 1
        if self._at in (_At.WORKER, _At.LEAVING) or self._fetches_left > 0:
            self._group.poll()
        if self._at is _At.HERE:
            self._add()
        if self.outer is not None and self.outer.note_step():
            self._stepped_outer = True
        if self._at is _At.ADDED:
            self._post_if_due(members)
        if self._at is _At.LEAVING and self.box.ready():
            self._leave()
        self._stepped_at = time.perf_counter()

    def return_box(self) -> None:
        """Hands over the box with the weights as they are, if it is here."""
        if self._at in (_At.HERE, _At.ADDED):
            self._post()
        if self._at is _At.LEAVING:
            self.box.wait()
            self._leave()

    def bring_in(self) -> None:
        """Hands over the steps made since the last time. Waits for the box if need be."""
        if self._at is _At.LEAVING:
            self.return_box()
        if self._steps == 0:
            return
        if self._at is _At.WORKER:
            self._group.wait_for("box")
        self._steps = 0
        self.return_box()

    def _post_if_due(self, members: int) -> None:
        every, fetches = self._period(members)
        due, fetches = self._group.agree([self._steps >= every if self.outer is None else self._stepped_outer, fetches])
        if due:
            self._steps, self._stepped_outer, self._fetches_left = 0, False, fetches
            self._post()
        elif self._mixed and self._fetches_left > 0:
            self._fetches_left -= 1
            self._post(fetches=True)

    def _period(self, members: int) -> tuple[int, int]:
        """Steps from one exchange to the next, and how many hand-overs may fetch changes in between."""
        share = _EXCHANGE_SHARE if members > 1 else _ALONE_SHARE
        affordable = max(1, math.ceil(self._exchange_seconds / (share * max(self._step_seconds, 1e-6))))
        if self._every is not None:  # two neighbours may come in one period, however dear a hand-over is
            return self._every, max(2, self._every // affordable) if self._every >= _LEAST_TO_FETCH else 0
        return (2 * affordable, 1) if members > 1 and affordable >= _LEAST_TO_HALVE else (affordable, 0)

    def _add(self) -> None:
        """Adds the other members' changes to the model."""
        began = time.thread_time()
        self.box.add(self.outer.anchors if self.outer is not None else ())
        self._at = _At.ADDED
        self._exchange_seconds += time.thread_time() - began

    def _post(self, fetches: bool = False) -> None:
        if self._at is _At.HERE:
            self._add()
        began = time.thread_time()
        self.box.put()
        self._at = _At.LEAVING
        self._fetches = fetches
        self._exchange_seconds = time.thread_time() - began

    def _leave(self) -> None:
        self._at = _At.WORKER
        self._hand_over({"fetches": self._fetches, "listens": self._fetches_left > 0})
