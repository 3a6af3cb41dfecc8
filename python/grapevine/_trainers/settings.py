"""Keeps a worker out of the job if its script has drawn other hyperparameters than the job's, as in a search."""

import contextlib
import enum
import math
import numbers
import os
import signal
import sys
import threading
import time
import warnings
import weakref
import zlib
from collections.abc import Iterable, Mapping
from typing import Any, NoReturn

import torch

from .._sidecar.connection import Connection
from .._sidecar.process import Sidecar

Values = dict[str, list[Any]]  # the different values of each name: a model has many layers of one class

_LONGEST_TEXT = 100  # characters
_MOST_ENTRIES = 1000  # a larger dict is data, such as a vocabulary
_LARGEST = 1e9  # larger numbers are times or random seeds
_LARGEST_DRAWN = 1e3  # larger floats are usually readings of a clock, or sizes
_TOLERANCE = 0.01  # relative; statistics of the data may differ so much by chance
_IDLE_SECONDS = 600.0
_SHOWN = 3  # differences in a message
_tuned: weakref.WeakSet[Connection] = weakref.WeakSet()


def plain_values(found: Mapping[Any, Any], prefix: str = "") -> Values:
    """The numbers and short texts among these, also in dicts and pairs. Private names and times are left out."""
    values: Values = {}
    items = []
    with contextlib.suppress(Exception):  # OmegaConf raises its own errors for values that are not set
        items = list(found.items()) if len(found) <= _MOST_ENTRIES else []
    for key, value in items:
        name, value = f"{prefix}{key}", value.value if isinstance(value, enum.Enum) else value
        if str(key).startswith("_") or "time" in str(key).lower().split("_"):
            continue
        if isinstance(value, Mapping):
            values.update(plain_values(value, f"{name}."))
        elif isinstance(value, tuple) and len(value) == 2:  # such as Adam's betas
            values.update(plain_values(dict(enumerate(value)), f"{name}."))
        elif isinstance(value, bool) or isinstance(value, str) and len(value) <= _LONGEST_TEXT:
            values[name] = [value]
        elif isinstance(value, numbers.Real) and -_LARGEST < float(value) < _LARGEST:
            values[name] = [int(value) if isinstance(value, numbers.Integral) else float(value)]
    return values


def _merge(parts: Iterable[Values]) -> Values:
    merged: dict[str, dict[Any, None]] = {}
    for part in parts:
        for name, values in part.items():
            merged.setdefault(name, {}).update(dict.fromkeys(values))
    return {name: list(values) for name, values in merged.items()}


def model_settings(model: torch.nn.Module) -> Values:
    """The numbers that the model's modules have as attributes, such as "Dropout.p"."""
    return _merge(plain_values({name: value for name, value in vars(module).items()
                                if isinstance(value, numbers.Real) and name != "training"}, f"{type(module).__name__}.")
                  for module in model.modules())


def optimizer_settings(optimizers: Iterable[torch.optim.Optimizer]) -> Values:
    """The numbers that they were created with. Those of their groups change during training."""
    return _merge(plain_values({name: value for name, value in each.defaults.items() if not isinstance(value, bool)},
                               f"{type(each).__name__}.") for each in optimizers)


def note_tuning(connection: Connection) -> None:
    """The script measures a setting, such as the learning rate, so each worker may find another value."""
    _tuned.add(connection)


class Settings:
    """A worker gets those of the job with its first state. Only workers of one command, group and size are compared."""

    def __init__(self, connection: Connection, values: Values, batch_size: int, searches: bool = False) -> None:
        """`searches`: the script is known to be in a trial of a search."""
        self._connection, self._searches = connection, searches
        self._values = {**values, "batch size": [batch_size]}
        # A node that was added with `grapevine join` has a group of its own, but runs the job's command.
        joined = os.environ.get("GRAPEVINE_MACHINE")
        group = os.environ["GRAPEVINE_JOB"] if joined else os.environ["GRAPEVINE_POD"].rsplit("-", 2)[0]
        self._kind = zlib.crc32(repr((sys.argv[1:], group, connection.group.ranks.size)).encode())
        self._of_job: Values = {}
        self._resumed = False  # they are those of a checkpoint
        connection.on("load", self._note_checkpoint)

    def _note_checkpoint(self, _: object) -> None:
        self._resumed = True

    def state_dict(self) -> dict[str, Any]:
        return {"kind": self._kind, "values": self._values}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        self._of_job = state["values"] if state["kind"] == self._kind or self._searches else {}

    def check(self) -> None:
        """Call it before the first step. Does not return if this worker would train another model than the job's."""
        own, job = self._values, self._of_job
        names = [name for name in own if job.get(name, own[name]) != own[name]]
        floats = [name for name in names if _are_other_floats(own[name], job[name])]
        # Integers and texts may be seeds or paths, and rates may follow from the batch size.
        drawn = names if self._searches else [] if "batch size" in names or self._connection in _tuned else floats
        found = ", ".join(f"{name} is {_text(own[name])} instead of {_text(job[name])}"
                          for name in (drawn or names)[:_SHOWN])
        found, leaves = self._connection.group.agree((found, bool(drawn) and not self._resumed))
        if leaves:
            _stay_idle(self._connection, f"its hyperparameters differ from the job's ({found}); give all workers the "
                                         "same ones, for example by seeding their random choice")
        if found and self._resumed:
            warnings.warn(f"the job resumes from a checkpoint with other hyperparameters: {found}", stacklevel=2)
        elif found:
            warnings.warn(f"this worker is averaged with workers that have other settings: {found}", stacklevel=2)


def _are_other_floats(own: list[Any], job: list[Any]) -> bool:
    """Whether these different values of one name look like different choices of a hyperparameter."""
    both = own + job
    if not any(isinstance(each, float) for each in both):
        return False
    if len(own) != len(job) or any(isinstance(each, str) for each in both):
        return True
    return any(min(abs(one), abs(other)) <= _LARGEST_DRAWN and not math.isclose(one, other, rel_tol=_TOLERANCE)
               for one, other in zip(own, job, strict=True))


def _text(values: list[Any]) -> str:
    return " and ".join(map(repr, values[:_SHOWN]))


def join_search(connection: Connection) -> None:
    """Returns on the first worker of each group only: the trials of the others may even have other models or epochs."""
    reason = "hyperparameter_search() runs in one worker; to use all, start one job for each trial"
    if os.environ["GRAPEVINE_POD"].split("-")[-2] != "0":
        _stay_idle(connection, reason)
    warnings.warn(reason, stacklevel=2)


def _stay_idle(connection: Connection, reason: str) -> NoReturn:
    """Leaves the job, and exits after a while. The job then starts a replacement, which trains if no other one does."""
    warnings.warn(f"this worker stays idle: {reason}", stacklevel=3)
    leave = {"kind": "leave", "done": 0, "reason": f"it stays idle: {reason}"}
    connection.group.send(leave)
    if threading.current_thread() is threading.main_thread():
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    time.sleep(_IDLE_SECONDS)
    if connection.group.ranks.rank == 0:  # an operator that has restarted since would take the exit for an error
        sidecar = Sidecar()
        while sidecar.read(None) is None:  # until it has registered
            pass
        sidecar.send(leave)
    sys.exit(0)
