"""Buffers that are not averaged follow the chief's, as those of DDP follow rank 0's."""
from __future__ import annotations

import math
import time

import torch

from .._compat import shards
from .._sidecar.connection import Connection
from .._sidecar.protocol import BUFFER_COPIES, Memory, Message
from .frozen import checksum
from .state import read_state, write_state
from .tensors import BufferRules, following_buffers

_LEAST_SECONDS, _MOST_SECONDS = 1.0, 30.0  # between two copies; it grows while the chief's buffers never change
_BUSY_SHARE = 0.05  # of the time, at most, for copies


class ChiefBuffers:
    """Each worker asks for them now and then. It takes all at once, so that a queue and its pointer stay consistent."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._models: list[torch.nn.Module] = []
        self._rules = BufferRules()
        self._initial: dict[str, int] = {}  # checksums; no copy is needed until one of them changes
        self._have_changed = False
        self._arrived: dict[str, torch.Tensor] = {}
        self._asked_at, self._next_at, self._pause = 0.0, math.inf, _LEAST_SECONDS
        connection.on("carry_state", self._supply)
        connection.on("carry", self._receive)

    def begin(self, models: list[torch.nn.Module], rules: BufferRules) -> None:
        """Before they get the job's values."""
        self._models, self._rules = models, rules
        self._initial = {name: checksum(each) for name, each in following_buffers(models, rules)}
        self._next_at = time.monotonic() + _LEAST_SECONDS if self._initial else math.inf

    def follow(self) -> None:
        """Call it between two iterations."""
        connection = self._connection
        arrived, self._arrived = self._arrived, {}
        if connection.role.is_named:
            return
        if arrived:
            with connection.uninterrupted, torch.no_grad():
                for name, own in following_buffers(self._models, self._rules):
                    if name in arrived and arrived[name].shape == own.shape:
                        shards.copy_into(own.data, arrived[name])  # a pending backward pass may have saved it
        if connection.workers > 1 and (now := time.monotonic()) >= self._next_at:
            self._asked_at, self._next_at = now, math.inf
            # Workers that ask in the same second get the same copy.
            connection.group.send_at_once({"kind": "copy_carry", "number": BUFFER_COPIES + int(time.time())})

    def _supply(self, message: Message) -> None:
        if message["number"] < BUFFER_COPIES:
            return
        group, buffers = self._connection.group, dict(following_buffers(self._models, self._rules))
        self._have_changed = self._have_changed or any(
            checksum(each) != self._initial.get(name) for name, each in buffers.items())
        memory = write_state({}, buffers if self._have_changed or group.ranks.rank > 0 else {}, group)  # rank 0 chooses
        group.send({"kind": "carry_state", "number": message["number"]}, [memory.file])
        memory.close()

    def _receive(self, message: Message) -> None:
        if message["number"] < BUFFER_COPIES:
            return
        if "file" in message:
            memory = Memory(message["file"])
            memory.close()
            self._arrived = read_state(memory.map)[1]
        self._pause = _LEAST_SECONDS if self._arrived else min(2 * self._pause, _MOST_SECONDS)
        now = time.monotonic()
        self._next_at = now + max(self._pause, min((now - self._asked_at) / _BUSY_SHARE, _MOST_SECONDS))
