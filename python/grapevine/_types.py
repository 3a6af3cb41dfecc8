"""The package's errors and value types."""

import math
import numbers
from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple


class Error(RuntimeError):
    """Training cannot continue, or the calls came in the wrong order. Losing another worker never raises this."""


class Refused(Error):
    """The job rejects this worker, because it has a different model, dataset or number of epochs."""


class Unsupported(Error):
    """A model, argument or library version that a job cannot work with. The message says what to do instead."""


@dataclass(frozen=True)
class Nesterov:
    """The outer optimizer of DiLoCo, for `grapevine.join(..., outer=...)`.

    It applies Nesterov momentum to the change that a worker has made to the weights since the last outer step.
    """

    __module__ = "grapevine._nesterov"  # its name in pickled files, and so in torch.serialization.add_safe_globals

    lr: float = 0.7
    """The outer learning rate, above 0. With 1 and no momentum, the change is applied as it is."""
    momentum: float = 0.5
    """The momentum factor, at least 0 and less than 1."""

    def __post_init__(self) -> None:
        if not isinstance(self.lr, numbers.Real) or not 0 < self.lr < math.inf:
            raise ValueError(f"Nesterov(): lr must be a number above 0, got {self.lr!r}")
        if not isinstance(self.momentum, numbers.Real) or not 0 <= self.momentum < 1:
            raise ValueError(f"Nesterov(): momentum must be at least 0 and less than 1, got {self.momentum!r}")


@dataclass(frozen=True)
class Status:
    """What `grapevine.status()` returns."""

    member: int
    """The id of this worker in the job. Ids start at 1 and are never reused. 0 outside a job."""
    members: int
    """The number of workers that are training now."""
    data_epoch: int
    """The epoch that this worker is in, from 0."""
    progress: float
    """The fraction of the job that is done, from 0 to 1. Outside a job, `epochs` raises it only once an epoch."""
    exchanges: int
    """The number of exchanges that this worker has completed."""
    staleness: float
    """The average number of exchanges that change the weights between two updates from this worker."""
    distance: float
    """The distance between the two workers' weights in the last exchange, relative to their norm."""
    alone: bool
    """True outside a job."""
    step: int = 0
    """The optimizer steps that all workers together have made, including those before the loop's `start`."""


class Options(NamedTuple):
    """The keyword arguments of `grapevine.join`."""

    every: int | None = None
    lr_scale: str = "sqrt"
    exchange_frozen: bool = False
    outer: Nesterov | None = None
    local_buffers: Sequence[str] = ()
