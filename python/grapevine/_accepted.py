"""What the calls about batches take: the same in a job and without one."""

from __future__ import annotations

from typing import Any

import torch
from torch.utils.data import IterableDataset

from ._errors import Error, Unsupported


def check_first_set(call: str, has_batches: bool) -> None:
    if has_batches:
        raise Unsupported(f"{call}(): there is a training set already, and a job has one; other sets need no call")


def check_loader(dataset: Any, batch_size: int, options: dict[str, Any]) -> None:
    """Takes options that only None is allowed for out of `options`."""
    for name in ("sampler", "batch_sampler"):
        if options.pop(name, None) is not None:
            raise Unsupported(f"loader(): members share out the samples, so a {name} of your own has no say; make "
                              "a DataLoader with it and wrap that in grapevine.share()")
    if isinstance(dataset, IterableDataset) or not hasattr(dataset, "__len__"):
        raise Unsupported("loader(): the data set has no length or no index; make a DataLoader of it and wrap that "
                          "in grapevine.share(batches, length)")
    if batch_size is None or batch_size < 1:
        raise ValueError(f"loader(): batch_size is {batch_size}, and must be at least 1")


def length_of(batches: Any) -> int:
    """Of `share`, where the script does not say it."""
    try:
        return len(batches)
    except (TypeError, NotImplementedError) as error:
        raise Unsupported("share(): the batches have no length, so say how many are a data epoch: "
                          "share(batches, length=1000)") from error


def known_length(batches: Any) -> int | None:
    """None for a stream. A DataLoader has the method, but the data set in it may have none."""
    try:
        return length_of(batches)
    except Unsupported:
        return None


def is_scheduler(value: Any) -> bool:
    """One that counts its steps, and needs no measurement for them."""
    return (isinstance(value, torch.optim.lr_scheduler.LRScheduler) and hasattr(value, "last_epoch")
            and not isinstance(value, torch.optim.lr_scheduler.ReduceLROnPlateau))


def check_advance(scheduler: Any, has_batches: bool) -> None:
    if not is_scheduler(scheduler):
        raise Unsupported(f"advance(): {type(scheduler).__name__} does not count its steps; call its step() yourself")
    if not has_batches:
        raise Error("advance() counts the batches of grapevine.loader() or grapevine.share(), and there are none")
