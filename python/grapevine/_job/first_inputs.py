"""Tells the job a digest of the model's first inputs. It refuses workers that read the same data."""

import contextlib
from collections.abc import Mapping
from typing import Any

import torch

from .._compat import shards, until_job_ends
from .._optimizers.hooks import is_capturing
from .._sidecar.connection import Connection
from .._weights.frozen import checksum

_STEPS = 4
_seen: list[int] = []  # in this step; the hook has no state of its own, since the script may copy its model


def _digest(inputs: Any) -> int:
    """Raises TypeError for inputs in which it could miss a difference."""
    if isinstance(inputs, (Mapping, list, tuple)):
        return hash(tuple(map(_digest, inputs.values() if isinstance(inputs, Mapping) else inputs)))
    if isinstance(inputs, torch.Tensor) and shards.is_plain(inputs):
        return checksum(inputs.detach())
    if inputs is None or isinstance(inputs, (int, float, str)):
        return hash(repr(inputs))
    raise TypeError(type(inputs))


def _note(_: Any, args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
    if not (torch.compiler.is_compiling() or _seen or is_capturing()) and torch.is_grad_enabled():
        with contextlib.suppress(TypeError, RuntimeError):  # under torch.func, a tensor has no memory to read
            _seen.append(_digest((args, kwargs)))


class FirstInputs:
    """For a loop that finds its own data. Inputs that repeat may be the whole dataset, so they are never refused."""

    def __init__(self, connection: Connection, models: list[torch.nn.Module]) -> None:
        self._connection = connection
        self._digests: list[int] = []
        self._hooks = [each.register_forward_pre_hook(_note, with_kwargs=True) for each in models
                       if not isinstance(each, torch.jit.ScriptModule)]
        until_job_ends(*self._hooks)  # a compiled model keeps them, or it would be compiled again
        _seen.clear()

    def end_step(self) -> None:
        if not _seen or len(self._digests) == _STEPS:
            return
        self._digests.append(_seen[0])
        if len(self._digests) < _STEPS:
            return _seen.clear()
        for each in self._hooks:
            each.remove()
        if len(set(self._digests)) == _STEPS:
            self._connection.group.send_at_once({"kind": "inputs", "text": str(hash(tuple(self._digests)))})
        else:
            self._connection.log_once("the model's first inputs repeat, so the job cannot check that workers read "
                                      "different data; RANK and WORLD_SIZE cover only one worker, so if the script "
                                      "divides its data by them, pass the batches to grapevine.share() instead")
