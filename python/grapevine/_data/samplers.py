"""Loaders that give each of a script's processes its own batches, as they do under torchrun."""

from __future__ import annotations

import copy
import itertools
import sys
from collections.abc import Iterator
from typing import Any, NamedTuple

from torch.utils.data import BatchSampler, DataLoader, DistributedSampler, RandomSampler, SequentialSampler

from .._errors import Unsupported
from .._sidecar.ranks import Ranks, has_process_group
from .stream import divert


class Whole(NamedTuple):
    """The batches of all processes, and which of them the script's own sampler gives to this one."""

    batch_sampler: Any
    parts: int = 1
    part: int = 0


def whole(batch_sampler: Any) -> Whole:
    """Takes away what PyTorch, Lightning or accelerate has added for several processes.

    So members with any number of processes have the same order. Other samplers stay as they are.
    """
    if type(batch_sampler).__name__ == "BatchSamplerShard" and not batch_sampler.split_batches:
        inner = batch_sampler.batch_sampler
        if type(sampler := getattr(inner, "sampler", None)) is RandomSampler:
            inner = copy.copy(inner)
            inner.sampler = copy.copy(sampler)
            inner.sampler.generator = None  # accelerate adds one only for several processes
        return Whole(inner, batch_sampler.num_processes, batch_sampler.process_index)
    if type(batch_sampler) is not BatchSampler:
        return Whole(batch_sampler)
    own: Any = batch_sampler.sampler
    if type(own).__name__ == "DistributedSamplerWrapper":
        sampler = own.dataset._sampler
    elif type(own) is DistributedSampler and has_process_group():
        sampler = (RandomSampler if own.shuffle else SequentialSampler)(own.dataset)  # type: ignore[arg-type]
    else:
        return Whole(batch_sampler)
    return Whole(BatchSampler(sampler, batch_sampler.batch_size, batch_sampler.drop_last), own.num_replicas, own.rank)


def accelerate_runs() -> bool:
    """Its `prepare` shares out a loader among the ranks, and until then a loader has all ranks' length."""
    state = sys.modules.get("accelerate.state")
    return state is not None and bool(state.PartialState._shared_state)


def distributed_loader(ranks: Ranks, dataset: Any, batch_size: int, **options: Any) -> DataLoader[Any]:
    """What `grapevine.loader` is for several processes without a job."""
    sampler: DistributedSampler[Any] = DistributedSampler(dataset, ranks.size, ranks.rank,
                                                          shuffle=bool(options.pop("shuffle", False)))
    loader: DataLoader[Any] = DataLoader(dataset, batch_size, sampler=sampler, **options)
    passes = itertools.count()

    def batches() -> Iterator[Any]:
        sampler.set_epoch(next(passes))
        return DataLoader.__iter__(loader)

    divert(loader, batches)
    return loader


def needs_equal_batches() -> Unsupported:
    return Unsupported("loader() gives each rank a batch of its own, but with tensor parallelism ranks need the same "
                       "one: make a DataLoader as you would without grapevine, and wrap it in grapevine.share()")
