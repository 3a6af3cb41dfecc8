"""How a worker trains on after its update was discarded, or after its state was found not to be finite."""
from __future__ import annotations

import os
from collections.abc import Callable
from typing import Any

import torch

from .._compat import shards
from .._sidecar.connection import Connection
from .._sidecar.protocol import Message
from .._types import Error
from .._weights.health import are_finite, has_finite_state, is_nan, tensors_in
from .._weights.replica import Replica
from .._weights.tensors import model_tensors
from .transfer import StateTransfer

_MOST_WAITS = 2  # for finite weights: the buffer may have to come back before it can take the bad ones to the sidecar


class Recovery:
    """The weights come from the sidecar, and the optimisers begin again. Nothing here runs in a healthy step.

    All ranks call each method, and get the same result.
    """

    def __init__(self, connection: Connection, replica: Replica, transfer: StateTransfer) -> None:
        """It answers the sidecar's requests for the state, at a time when that is finite."""
        self._group, self._replica, self._transfer = connection.group, replica, transfer
        self._activity = connection.activity
        self._numbers: list[Any] = []  # of `carry`, when the weights were last known to be finite
        self._with_nan: set[str] = set()  # the tensors that had one at that time, which is what the script means
        self._resets = 0  # that the sidecar has not counted
        self._requests: list[Message] = []  # for the state; they wait while the weights are not finite
        self._waits = 0  # times that they have waited for the buffer
        self._over = False  # this worker trains no more, so the buffer may not come back
        self.before_state: Callable[[], None] = lambda: None  # called for each request
        self._warn = connection.log_once  # the job learns of these cases from the sidecar
        connection.on("next", self._on_next)
        connection.on("state", self._on_request)

    def note_healthy(self) -> None:
        """No discarded update is in the state now: at the start, after a state was loaded, and when one is sent."""
        self._numbers = [_numbers_in(each.state_dict()) for each in self._transfer.carry]
        self._with_nan = set(self._tensors_with_nan())

    def before_weights(self, message: Message) -> None:
        if message.get("discarded") and "file" not in message:  # a donor's state replaces this worker's
            self._replica.discard_steps()

    def after_weights(self, message: Message) -> None:
        if message.get("discarded"):
            self._warn("this worker's last update was discarded because it was too large or not finite; training "
                       "continues with the job's weights and a reset optimizer state")
            self._check_others()
        self._answer()

    def _on_next(self, message: Message) -> None:
        self._over = False
        if message["over"]:
            self.note_over()

    def note_over(self) -> None:
        self._over = True
        self._answer()

    def _on_request(self, message: Message) -> None:
        self.before_state()
        self._requests.append(message)
        if len(self._requests) == 1:
            self._answer()

    def _answer(self) -> None:
        if not self._requests:
            return
        finite = self.has_finite_weights()
        if not finite and not self._over and self._waits < _MOST_WAITS:
            self._waits += 1
            self._replica.sync.return_buffer()  # the sidecar discards the update
            return
        if finite := finite and self.repair():
            self.note_healthy()
        requests, self._requests, self._waits = self._requests, [], 0
        for request in requests:
            if finite:
                self._transfer.send(request, self.report())
                continue
            if "file" in request:
                os.close(request["file"])
            self._group.send({"kind": "state", "whole": request["whole"], **self.report(),
                              "error": "the script's weights or its optimizer state are not finite"})

    def has_finite_weights(self) -> bool:
        replica = self._replica
        shards.reshard(shards.fsdp_modules(replica.models))
        weights = [slot.full() for slot in replica.sync.buffer.slots]
        with self._activity.working_on_state():
            return self._group.meet(are_finite([*weights, *replica.optimizer_weights.masters().values()]))

    def repair(self) -> bool:
        """Call it with finite weights. Returns whether the rest of the state is finite afterwards."""
        if self._has_finite_optimizers():
            return True
        self._replica.reset_optimizers()
        self._resets += 1
        self._warn("this worker's optimizer state was not finite, so it was reset")
        return self._has_finite_optimizers()

    def report(self) -> Message:
        """What has happened since the last call."""
        resets, self._resets = self._resets, 0
        return {"resets": resets} if resets else {}

    def _has_finite_optimizers(self) -> bool:
        with self._activity.working_on_state():
            return self._group.meet(all(has_finite_state(each) for each in self._replica.optimizers))

    def _check_others(self) -> None:
        """After a discarded update, which may have left a NaN in what the script computes from the weights.

        A plain number in `carry` gets its last good value. For a tensor, such as a moving average, there is none.
        """
        for each, good in zip(self._transfer.carry, self._numbers, strict=False):
            state = each.state_dict()
            if (repaired := _without_nan(state, good)) is not state:
                each.load_state_dict(repaired)
                self._warn(f"a number in the state of {type(each).__name__} was NaN, so it has an earlier value again")
        name = next((each for each in self._tensors_with_nan() if each not in self._with_nan), None)
        if not self._group.meet(name is None):
            raise Error(f"{name or 'a tensor of another rank'} has a NaN, and this worker has no good copy of it; its "
                        "replacement gets the state of another worker or of a checkpoint. If the NaN is intended, let "
                        "the tensor have one before training begins")

    def _tensors_with_nan(self) -> list[str]:
        trained = {name for model in self._replica.models for name, each in model.named_parameters()
                   if each.requires_grad}
        tensors: dict[str, torch.Tensor] = {name: each for name, each in model_tensors(self._replica.models)
                                            if name not in trained}
        tensors |= tensors_in([each.state_dict() for each in self._transfer.carry], "carry")
        tensors |= tensors_in({name: each.state_dict() for name, each in self._transfer.extras.items()}, "extras")
        with self._activity.working_on_state():
            return [name for name, each in tensors.items() if is_nan(each)]


def _numbers_in(state: Any) -> Any:
    """The entries of a state that are numbers or None. Lists are left out: a history of losses may record a NaN."""
    if not isinstance(state, dict):
        return {}
    return {key: _numbers_in(value) if isinstance(value, dict) else value for key, value in state.items()
            if value is None or isinstance(value, (dict, int, float)) and not is_nan(value)}


def _without_nan(state: Any, initial: Any) -> Any:
    """`state` itself if there is nothing to replace. `initial`: from `_numbers_in`."""
    if not isinstance(state, dict) or not isinstance(initial, dict):
        return initial if isinstance(state, float) and is_nan(state) else state
    repaired = {key: _without_nan(value, initial[key]) if key in initial else value for key, value in state.items()}
    return state if all(repaired[key] is state[key] for key in state) else repaired
