"""Decides when the shared buffer goes from the script to the sidecar, and when the changes in it are added."""
from __future__ import annotations

import enum
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from typing import NamedTuple

from .._sidecar.group import Group
from .._sidecar.protocol import Message
from .buffer import SharedBuffer
from .places import Ranges
from .step_timer import StepTimer


class ExchangePlan(NamedTuple):
    """What the sidecar has planned from the costs that it measures: see worker/script/exchange_plan.h."""

    every: int = 1
    wait: float = 0.0


class _At(enum.Enum):
    """Where the buffer is. Whoever got it last owns it until it is handed over."""

    SIDECAR = "the sidecar has it, or will get it as soon as this script has read a message"
    HERE = "the script has it, with other workers' changes to add"
    ADDED = "the script has it, and has added the changes"
    LEAVING = "the script's weights are in it, but a GPU may still be writing them"


class WeightSync:
    """Hands the buffer over as often as the sidecar has planned, and adds the changes that come back.

    If exchanges are short, the script waits for them, so that its next forward pass has their change: late changes
    cost accuracy, as late gradients do. Otherwise it trains on.

    For a large model, the sidecar may name a part for the next planned hand-over. All others have the whole model.
    Its weights are rounded, unless the sidecar needs them as they are: see `write` and `return_buffer`.
    """

    def __init__(self, buffer: SharedBuffer, group: Group, send: Callable[[Message], None],
                 before_put: Callable[[], None] = lambda: None,
                 around_add: Callable[[], AbstractContextManager[None]] = nullcontext,
                 timer: StepTimer | None = None) -> None:
        """`send` tells the sidecar that it has the buffer, with these fields of "weights"."""
        self.buffer = buffer
        self._plan = ExchangePlan()
        self._group = group
        self._send, self._before_put, self._around_add = send, before_put, around_add
        self._at = _At.SIDECAR
        self._steps = 0  # since the last planned hand-over
        self._new_steps = 0  # steps since `exchange`
        self._due = False  # the buffer is leaving for a planned hand-over
        self._next_part: Ranges = None
        self._put_part = False  # last, so the sidecar lacks steps of the other parts
        self._put_rounded = False  # last
        self._timer = timer or StepTimer()

    @property
    def step_seconds(self) -> float:
        return self._timer.seconds

    @property
    def every(self) -> int:
        """The steps between hand-overs, as planned now."""
        return self._plan.every

    def follow(self, plan: ExchangePlan) -> None:
        self._plan = plan

    def receive(self, add: bool, changes: Ranges = None, next_part: Ranges = None) -> None:
        """The sidecar has handed over the buffer. `add`: it has `changes` to add, not the weights themselves."""
        self._at = _At.HERE if add else _At.ADDED
        self._next_part = next_part
        if add:
            self.buffer.load(changes)
        else:
            self.buffer.take()

    def discard_steps(self) -> None:
        """The steps since the last hand-over are lost with the weights, so there is nothing to hand over yet."""
        self._steps = 0

    def write(self, final: bool = False) -> None:
        """Writes all weights as floats, and the sidecar then has the buffer. `final`: see `SharedBuffer.put`."""
        self.buffer.put(final)
        self.buffer.wait()
        self._at, self._put_part = _At.SIDECAR, False

    def note_batch(self) -> None:
        """The script takes a batch. A GPU may have written the buffer since the last step."""
        if self._at is _At.LEAVING and self.buffer.ready():
            self._release()

    def note_step(self) -> None:
        """An optimiser has made a step."""
        self._steps += 1
        self._new_steps += 1

    def wait_for_previous_step(self) -> None:
        """Call it when a GPU has the next step to compute. Weights that were put before that step leave now."""
        self._timer.wait_for_previous_step()
        self._finish_hand_over()

    def note_wait(self) -> None:
        """The script is about to wait for a batch. A model in parts takes longer to hand over than most waits."""
        if self._put_part:
            self._finish_hand_over()
        else:
            self.flush()

    def add_arrived(self) -> None:
        """Adds the other workers' changes to the model, if the sidecar has sent them."""
        if self._at in (_At.SIDECAR, _At.LEAVING):
            self._group.poll()
        self._add()

    def exchange(self, may_add: bool = True) -> None:
        """Does what is due after the steps since the last call. Without `may_add`, the model stays as it is."""
        steps, self._new_steps = self._new_steps, 0
        if not steps:
            return
        with self._timer.pause(steps):
            if may_add:
                self.add_arrived()
            if self._at is _At.ADDED and self._steps >= self._plan.every:
                self._steps = 0
                self._hand_over(due=True)
            if may_add and self._at is _At.LEAVING and self._due and self._plan.wait > 0:
                self._wait_for_exchanges()
            else:
                self.note_batch()

    def return_buffer(self, float32: bool = False) -> None:
        """Hands over the buffer with all weights, if it is here. `float32`: they must not be rounded."""
        puts_again = self._put_part or float32 and self._put_rounded
        if self._at in (_At.HERE, _At.ADDED) or self._at is _At.LEAVING and puts_again:
            self._hand_over(due=False, float32=float32)
        self._finish_hand_over()

    def flush(self) -> None:
        """Hands over the steps made since the last time. Waits for the buffer if necessary."""
        if self._at is _At.LEAVING:
            self.return_buffer()
        if self._steps == 0 and not self._put_part:
            return
        if self._at is _At.SIDECAR:
            self._group.ask({"kind": "request_buffer"}, "buffer")
        self._steps = self._new_steps = 0
        self.return_buffer()

    def fetch(self) -> None:
        """Adds the other workers' changes to the model without a step. Waits for the buffer."""
        if self._at is _At.SIDECAR:  # it may have been sent long ago
            self._group.ask({"kind": "request_buffer"}, "buffer")
        self.return_buffer()
        self._group.ask({"kind": "request_buffer"}, "buffer")
        self._add()

    def _wait_for_exchanges(self) -> None:
        self.buffer.wait()
        self._release(waits=True)
        self._group.wait_briefly_for("buffer", self._plan.wait)
        self._add()

    def _add(self) -> None:
        """Adds the other workers' changes to the model, if they are here."""
        if self._at is _At.HERE:
            with self._timer.pause(), self._around_add():
                self.buffer.add()
            self._at = _At.ADDED

    def _hand_over(self, due: bool, float32: bool = False) -> None:
        self._add()
        self._before_put()
        self._put_part = due and self._next_part is not None
        self._put_rounded = self.buffer.coded > 0 and not float32
        self.buffer.put(ranges=self._next_part if due else None, rounded=self._put_rounded)
        self._at = _At.LEAVING
        self._due = due

    def _finish_hand_over(self) -> None:
        if self._at is _At.LEAVING:
            self.buffer.wait()
            self._release()

    def _release(self, waits: bool = False) -> None:
        self._at = _At.SIDECAR
        self._send({"due": self._due, "waits": waits, "part": self._put_part, "rounded": self._put_rounded,
                    "copy_seconds": self.buffer.stopped_seconds()})
