"""The package's errors and value types."""
from __future__ import annotations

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
    step: int = 0  # for one that a script has pickled with release 0.3
    """The steps that the job has made, as a process of DDP counts them, including those before the loop's `start`."""
    world_size: int = 1
    """The processes of DDP that the job stands for: its world size, times this worker's ranks. Scaling keeps it."""
    chief: bool = True
    """Whether this worker is the chief now; before the loop, whether it is the job's first worker. True on all its
    ranks, and outside a job."""


class Options(NamedTuple):
    """The keyword arguments of `grapevine.join`."""

    every: int | None = None
    lr_scale: str = "auto"
    exchange_frozen: bool = False
    local_buffers: Sequence[str] = ()
