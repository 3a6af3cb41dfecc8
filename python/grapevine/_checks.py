"""Checks of the calls' arguments and order. They are the same in a job and outside one."""
from __future__ import annotations

import contextlib
import itertools
import math
import sys
import warnings
from collections.abc import Mapping
from typing import Any

from torch.optim.lr_scheduler import LRScheduler, ReduceLROnPlateau
from torch.utils.data import IterableDataset

from ._sidecar.protocol import MOST_METRICS
from ._types import Error, Options, Unsupported


def check_join(joined: bool, models: list[Any], optimizers: list[Any], carry: list[Any], options: Options) -> None:
    for name, objects, attribute, wanted in (
            ("model", models, "named_parameters", "be a torch.nn.Module or a list of them"),
            ("optimizer", optimizers, "param_groups", "be a torch.optim.Optimizer or a list of them"),
            ("each further argument", carry, "load_state_dict", "have state_dict() and load_state_dict()")):
        for each in objects:
            if not hasattr(each, attribute):
                raise TypeError(f"join(): {name} must {wanted}, got {type(each).__name__}")
    if joined:
        raise Error("join() was already called; to train several models, pass them to one call in a list")
    if options.every is not None and options.every < 1:
        raise ValueError(f"join(): every must be at least 1, got {options.every}")
    if isinstance(options.local_buffers, str) or not all(isinstance(each, str) for each in options.local_buffers):
        raise TypeError(f"join(): local_buffers must be a list of names, got {options.local_buffers!r}")
    if options.lr_scale not in ("auto", "none", "sqrt", "linear"):
        raise ValueError(f'join(): lr_scale must be "auto", "none", "sqrt" or "linear", got {options.lr_scale!r}')


def check_first_set(call: str, has_batches: bool) -> None:
    if has_batches:
        raise Unsupported(f"{call}(): the job already has a training set; use a plain DataLoader for other datasets, "
                          "and choose the batch size before the first call")


def check_loader(dataset: Any, batch_size: int, options: dict[str, Any]) -> None:
    """Also removes the options that must be None from `options`."""
    for name in ("sampler", "batch_sampler"):
        if options.pop(name, None) is not None:
            raise Unsupported(f"loader() does not take a {name}; build a DataLoader and pass it to grapevine.share()")
    if isinstance(dataset, IterableDataset) or not hasattr(dataset, "__len__"):
        raise Unsupported("loader(): dataset must be map-style and have a length; build a DataLoader and pass it to "
                          "grapevine.share(batches, length)")
    if batch_size is None or batch_size < 1:
        raise ValueError(f"loader(): batch_size must be at least 1, got {batch_size}")


def check_first_epoch(began: bool, joined: bool, has_batches: bool) -> None:
    if began:
        raise Unsupported("epochs() or steps() was already called; a job has one training loop, so put all phases into "
                          "one loop, or start a job for each")
    if not joined:
        raise Error("call grapevine.join(model, optimizer) before the training loop")
    if not has_batches:
        raise Error("call grapevine.loader() or grapevine.share() for the training set before the first epoch")


def check_due(in_loop: bool) -> None:
    if not in_loop:
        raise Error("due() must be called inside a loop over grapevine.steps(n) or grapevine.epochs(n)")


def check_turn(in_steps: bool) -> None:
    if in_steps:
        raise Error("turn() is for a loop over grapevine.epochs(n); in a loop over grapevine.steps(n), use due()")


def check_finish(began: bool, finished: bool) -> None:
    if not began:
        raise Error("finish() must come after a loop over grapevine.epochs(n) or grapevine.steps(n)")
    if finished:
        raise Error("finish() was already called, by this script or by a GossipCallback")


def check_no_exception(earlier: BaseException | None) -> None:
    """Before `finish` stops a job early. `earlier`: the exception that was being handled when the loop began."""
    if (error := sys.exc_info()[1]) is None or error is earlier:
        return
    if not isinstance(error, Exception):
        raise error
    raise Error(f"the loop has ended with {error!r}, so finish() does not count the remaining batches as done; to "
                "stop early, call it outside of `except` and `finally`") from error


def is_scheduler(value: Any) -> bool:
    """Whether it is a scheduler that counts its steps and needs no metric for them."""
    return isinstance(value, LRScheduler) and hasattr(value, "last_epoch") and not isinstance(value, ReduceLROnPlateau)


def known_length(batches: Any) -> int | None:
    """None for a stream. A DataLoader always has `__len__`, but its dataset may not."""
    try:
        return len(batches)
    except (TypeError, NotImplementedError):
        return None


def epoch_length(batches: Any, length: int | None) -> int:
    """The number of batches in an epoch, from the arguments of `share`."""
    if length is None and (length := known_length(batches)) is None:
        raise Unsupported("share(): the batches have no length; pass the number of batches in an epoch, as in "
                          "share(batches, length=1000)")
    return length


def only_numbers(metrics: Mapping[Any, Any]) -> dict[str, float]:
    """Leaves out lists, dicts, texts and None."""
    numbers = {}
    for name, value in metrics.items():
        with contextlib.suppress(TypeError, ValueError, RuntimeError):
            numbers[str(name)] = float(value)
    return numbers


def as_result(found: Any) -> dict[str, Any]:
    """Converts what `evaluate` returns to the job's result: loss, accuracy, and all other numbers under "metrics"."""
    if found is None:
        return {}
    if not isinstance(found, dict):
        found = {"accuracy": found}
    if not (numbers := only_numbers(found)) and found:
        raise TypeError(f"finish(): evaluate() must return a number or a dict of numbers, got {found!r}")
    for name in ("loss", "accuracy"):  # as Hugging Face's Trainer calls them
        if name not in numbers and f"eval_{name}" in numbers:
            numbers[name] = numbers.pop(f"eval_{name}")
    if 1 < numbers.get("accuracy", 0) <= 100:
        numbers["accuracy"] /= 100  # it was in percent
    numbers = {name: value for name, value in numbers.items() if math.isfinite(value) or name == "loss"}
    result: dict[str, Any] = {name: numbers.pop(name) for name in ("loss", "accuracy") if name in numbers}
    if len(numbers) > MOST_METRICS:
        warnings.warn(f"evaluate() returned {len(numbers)} metrics; only the first {MOST_METRICS} are kept",
                      stacklevel=2)
        numbers = dict(itertools.islice(numbers.items(), MOST_METRICS))
    return {**result, "metrics": numbers} if numbers else result


def print_result(result: dict[str, Any]) -> None:
    """Prints a line such as "accuracy 0.9312"."""
    numbers = {**result, **result.get("metrics", {})}
    numbers.pop("metrics", None)
    if numbers:
        print(*(f"{name} {value:.6g}" for name, value in numbers.items()), flush=True)
