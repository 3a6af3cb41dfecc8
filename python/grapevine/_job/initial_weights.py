"""Tells the sidecar if new workers must not start with the initial weights: see worker/script/initial_weights.h."""

from .._compat.torch import keeps_statistics
from .._sidecar.connection import Connection
from .._sidecar.protocol import Message
from .._weights.changes import FirstEdit
from .._weights.replica import Replica


class InitialWeights:
    """They would dilute what the script sets from its data: weights before its first step, and buffers at any time.

    All ranks call each method.
    """

    def __init__(self, connection: Connection, replica: Replica) -> None:
        self._group, self._replica = connection.group, replica
        self._weights: FirstEdit | None = None
        self._buffers: FirstEdit | None = None
        connection.on("state", lambda _: self._check(self._buffers))

    def note_buffer(self, message: Message) -> None:
        if not message.get("initial"):
            return
        slots = [each for each in self._replica.sync.buffer.slots if each.trained or not keeps_statistics(each.module)]
        self._weights = FirstEdit([each for each in slots if each.trained], int)
        self._buffers = FirstEdit([each for each in slots if not each.trained and each.is_averaged], int)
        self._weights.note_batch()
        self._buffers.note_batch()

    def note_step(self) -> None:
        """Before the step, if possible: afterwards its update may count as set by the script."""
        self._check(self._weights)
        self._weights = None

    def _check(self, edit: FirstEdit | None) -> None:
        if edit is not None and not self._group.meet(not edit.find()):
            self._weights = self._buffers = None
            self._group.send({"kind": "initialized"})
