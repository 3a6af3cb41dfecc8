"""Finds a loop that counts steps, reads or orders batches, or trains weights differently from the job."""
from __future__ import annotations

import contextlib
import weakref
from collections.abc import Callable, Mapping
from typing import Any

import torch

from .._compat import at_end_of_job, shards
from .._compat.datasets import selection_of
from .._data.batches import Batches
from .._optimizers.hooks import is_capturing
from .._sidecar.connection import Connection
from .._weights.frozen import checksum
from .script_chief import ScriptChief

_ODD_STEPS = 3  # in a row; a GradScaler skips single steps
_STEPS = 4
_seen: list[int] = []  # in this step; the hook has no state of its own, since the script may copy its model


class OrderCheck:
    """Warns if a sequence of batches, which workers divide by index, differs from the chief's in the same epoch."""

    def __init__(self, sequence: Any, chief: ScriptChief, warn: Callable[[str, str], None]) -> None:
        self._sequence, self._chief, self._warn = sequence, chief, warn
        self._digests: dict[int, int] = {}  # by epoch

    def check(self, epoch: int) -> None:
        chief, digests = self._chief, self._digests
        if epoch not in digests:
            digests[epoch] = selection_of(self._sequence).with_floats
        if chief.active:
            chief.note_order(epoch, digests[epoch])
        elif chief.order is not None and digests.get(chief.order[0]) not in (None, chief.order[1]):
            self._warn("DatasetsDiffer", "workers have other batches or another order of them in the sequence passed "
                       "to share(), so some are repeated and others left out; to shuffle a list in each epoch, write "
                       "`batches[:] = random.Random(epoch).sample(original, len(original))`")


class AccumulationCheck:
    """Warns once if the script relies on the job's step, and has other batches in a step than it has declared."""

    def __init__(self, batches: Batches, declared: int, warn: Callable[[str, str], None]) -> None:
        self._batches, self._declared, self._warn = batches, declared, warn
        self._taken = 0  # by the last step
        self._size = self._times = 0  # the batches in the last step, and how many steps in a row had so many
        self._pass = 0

    def note_step(self, step_is_used: bool) -> None:
        batches = self._batches
        size, self._taken = batches.taken - self._taken, batches.taken
        if size == 0:  # that of another optimiser
            return
        self._times = self._times + 1 if (size, batches.passes) == (self._size, self._pass) else 1
        self._size, self._pass = size, batches.passes
        if step_is_used and size != self._declared and self._times >= _ODD_STEPS:
            self._warn("AccumulationNotDeclared", f"the script makes a step every {size} batches, but the job counts "
                       f"one every {self._declared} for max_steps, due() and status().step; write "
                       f"`grapevine.epochs(..., accumulate={size})`")


class OtherOptimizers:
    """Warns if the script also trains weights that the job does not know."""

    _LASTING = 3  # batches with a step; an optimiser for one batch, as in meta-learning, keeps nothing

    def __init__(self, connection: Connection, batches: Batches) -> None:
        self._connection, self._batches = connection, batches
        self._stepped_at: weakref.WeakKeyDictionary[Any, set[int]] = weakref.WeakKeyDictionary()

    def note_step(self, optimizer: Any) -> None:
        if not (self._batches.in_pass and self._connection.had_peers):
            return
        if len(batches := self._stepped_at.setdefault(optimizer, set())) < self._LASTING:
            batches.add(self._batches.taken)
        if len(batches) == self._LASTING:
            self._connection.warn("WeightsNotAveraged", f"another optimizer ({type(optimizer).__name__}) trains "
                                  "weights that belong to none of the job's models, so each worker has its own, and a "
                                  "new worker starts them again; if the result depends on them, pass their model and "
                                  "optimizer to join(), or let the Trainer's own optimizers train them")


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
        at_end_of_job(*(each.remove for each in self._hooks))  # removing them earlier would make a model compile again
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
