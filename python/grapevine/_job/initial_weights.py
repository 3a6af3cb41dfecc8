"""Tells the sidecar if new workers must not start with the initial weights: see worker/script/initial_weights.h."""
from __future__ import annotations

import torch

from .._compat.torch import own_tensors
from .._sidecar.connection import Connection
from .._sidecar.protocol import Message
from .._weights.loads import digest_of
from .._weights.replica import Replica
from .._weights.tensors import Slot, modules

_STATISTICS = ("running_mean", "running_var")  # of BatchNorm, which training keeps renewing
_Watched = tuple[list[Slot], list[int]]  # tensors, and their first digest


class InitialWeights:
    """A worker with the initial weights would dilute the averaged tensors that this script has set by itself.

    Trained ones can be watched only until the first step. A boolean buffer that changes may mark a later edit.
    All ranks call each method.
    """

    def __init__(self, connection: Connection, replica: Replica) -> None:
        self._group, self._replica = connection.group, replica
        self._trained: _Watched | None = None
        self._others: _Watched | None = None
        connection.on("state", lambda _: self._check(self._others))

    def note_buffer(self, message: Message) -> None:
        if not message.get("initial"):
            return
        slots = [each for each in self._replica.sync.buffer.slots if each.is_averaged]
        others = [each for each in slots if not (each.full().requires_grad or each.key in _STATISTICS
                                                 and hasattr(each.module, "track_running_stats"))]
        flags = [Slot(prefix + key, module, key, trained=False) for prefix, module in modules(self._replica.models)
                 for key, each in own_tensors(module, parameters=False).items()
                 if each is not None and each.dtype == torch.bool and each.numel() == 1]
        trained, others = [each for each in slots if each.full().requires_grad], [*others, *flags]
        self._trained, self._others = (trained, digest_of(trained)), (others, digest_of(others))

    def note_step(self) -> None:
        """Before the step, if possible: afterwards its update may count as set by the script."""
        self._check(self._trained)
        self._trained = None

    def _check(self, watched: _Watched | None) -> None:
        if watched is not None and not self._group.meet(digest_of(watched[0]) == watched[1]):
            self._trained = self._others = None
            self._group.send({"kind": "initialized"})
