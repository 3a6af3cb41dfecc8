"""Where a process stands in its job."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Status:
    """What `grapevine.status()` returns."""

    member: int
    """The id of this member in the job. No other member ever has it."""
    members: int
    """How many members train now."""
    data_epoch: int
    """The epoch that this process is in."""
    progress: float
    """How much of the whole job is done, from 0 to 1."""
    exchanges: int
    """Exchanges of weights with other members, completed so far."""
    staleness: float
    """How many exchanges change the weights between two updates from this process, on average."""
    distance: float
    """The distance of the two members' weights in the last exchange, relative to their size."""
    alone: bool
    """True if no job has started this process."""
