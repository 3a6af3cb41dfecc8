"""The rank of this process among those that torchrun, or another launcher, has started for one script."""
from __future__ import annotations

import os
from typing import NamedTuple

import torch.distributed

from .._compat.torch import has_process_group
from .._types import Unsupported


class Ranks(NamedTuple):
    rank: int = 0
    size: int = 1


def ranks() -> Ranks:
    if has_process_group():
        return Ranks(torch.distributed.get_rank(), torch.distributed.get_world_size())
    size = int(os.environ.get("WORLD_SIZE") or 1)
    rank = os.environ.get("RANK") or os.environ.get("LOCAL_RANK")
    return Ranks(int(rank), size) if rank and size > 1 else Ranks()


def world_size() -> int:
    """Of the job: the workers for which the script's numbers count."""
    return int(os.environ.get("GRAPEVINE_WORLD_SIZE") or 1)


def ranks_of_one_node() -> Ranks:
    """Like `ranks`, but raises unless they can be one worker of a job."""
    own = ranks()
    size = int(os.environ.get("WORLD_SIZE") or 1)
    if size > own.size and not has_process_group():
        raise Unsupported(f"WORLD_SIZE is {size}, but neither RANK nor LOCAL_RANK is set; use torchrun")
    here = int(os.environ.get("LOCAL_WORLD_SIZE") or own.size)
    if own.size > 1 and (here != own.size or int(os.environ.get("LOCAL_RANK") or own.rank) != own.rank):
        raise several_hosts(f"the script's {own.size} processes are on several nodes")
    return own


def several_hosts(found: str) -> Unsupported:
    return Unsupported(f"{found}, but a worker must run on one; make each node a worker of the job, and start its "
                       "ranks with torchrun --standalone")
