"""How a dataset was made, and a copy of one of Hugging Face's iterable datasets that has a position of its own."""
from __future__ import annotations

import contextlib
import copy
import itertools
import math
import numbers
import os
import pickle
import sys
import zlib
from collections.abc import Iterator, Sized
from typing import Any, NamedTuple

import torch
from torch.utils.data import ConcatDataset, TensorDataset

_PARTS = {"SkipExamplesIterable", "TakeExamplesIterable"}
# `shard` applies these to each shard. After skip(), the shards would contain held-out samples, and interleaved ones
# would each end with their shortest source.
_OF_THE_WHOLE = {*_PARTS, "RepeatExamplesIterable", "CyclingMultiSourcesExamplesIterable",
                 "RandomlyCyclingMultiSourcesExamplesIterable"}
_SAMPLED = 64  # entries of each list or array
_LEVELS = 13.7  # of floats, up to the largest; no integer, so that no round number lies between two levels


class Selection(NamedTuple):
    """Digests of the samples that datasets and samplers have taken from a larger set; 0 if that cannot be seen."""

    exact: int = 0  # of integers and names
    with_floats: int = 0  # which each node may have computed, or not yet filled in


def selection_of(*parts: Any) -> Selection:
    """Of these datasets and samplers.

    It reads no sample, since that may open files which the loader's processes must not inherit.
    """
    try:
        found = [each for part in parts for each in _selections(part, depth=8)]
    except Exception:  # a dataset's attributes may be anything
        found = []
    return Selection(*(zlib.crc32(repr(each).encode()) if found else 0 for each in (_without_floats(found), found)))


def state_of(sampler: Any) -> list[Any]:
    """Its integers, some entries of its lists, and its random generators other than PyTorch's."""
    def state(value: Any) -> Any:
        with contextlib.suppress(Exception):  # its attributes may be anything
            if type(value).__module__.startswith(("random", "numpy.random")):
                return pickle.dumps(value)
            return _portable(dict(value) if isinstance(value, dict) else value)

    return [state(value) for name, value in getattr(sampler, "__dict__", {}).items()
            if name != "epoch" or not hasattr(sampler, "set_epoch")]


def _without_floats(values: list[Any]) -> list[Any]:
    return [_without_floats(each) if type(each) is list else each for each in values if type(each) is not float]


def _selections(part: Any, depth: int) -> Iterator[Any]:
    """Those of PyTorch's Subset, of Hugging Face and PyTorch Geometric, and attributes with an entry per sample."""
    own = getattr(part, "__dict__", {})
    indices: Any = own.get("_indices")
    if type(indices).__module__ == "datasets.table":
        yield indices.slice(0, _SAMPLED).column(0).to_pylist()
    if type(own.get("_data")).__module__ == "datasets.table":  # in memory, or mapped into it
        yield _portable(list(own["_data"].slice(0, 1).to_pydict().values()))
    columns = (part,) if _is_column(part) else part.tensors if type(part) is TensorDataset else own.values()
    if isinstance(part, Sized):
        yield from (_portable(each) for each in columns if _is_column(each) and len(each) == len(part))
    for inner in (part.datasets if type(part) is ConcatDataset else [own.get("dataset")]) if depth else ():
        yield from _selections(inner, depth - 1) if inner is not None else ()


def is_array(value: Any) -> bool:
    kind = type(value)
    return (kind is torch.Tensor and value.layout == torch.strided and not (value.is_meta or value.is_nested)
            or (kind.__module__, kind.__name__) == ("numpy", "ndarray"))


def _is_table(value: Any) -> bool:
    return type(value).__module__.startswith("pandas") and hasattr(value, "iloc")


def _is_column(value: Any) -> bool:
    return type(value) in (list, tuple, range) or _is_table(value) or is_array(value) and value.ndim > 0


def some_values(array: Any) -> list[Any]:
    """From all over a tensor or a NumPy array. Floats are coarse, since other nodes may round them differently."""
    size = math.prod(array.shape)
    places = [each * (size - 1) // (_SAMPLED - 1) for each in range(_SAMPLED if size else 0)]
    if isinstance(array, torch.Tensor):
        values = array.detach().take(torch.tensor(places, dtype=torch.int64, device=array.device)).tolist()
    else:
        values = array.flat[places].tolist()
    floats = [each for each in values if type(each) is float and math.isfinite(each)]
    largest = max(map(abs, floats), default=0) or 1
    levels = [float(round(_LEVELS * each / largest)) for each in floats]
    return levels or [_portable(each, depth=0) for each in values if type(each) is not float]


def _portable(value: Any, depth: int = 3) -> Any:
    """What is the same on all nodes, unlike a file's folder or a computed float."""
    if isinstance(value, (str, os.PathLike)):
        return os.path.basename(value)
    if is_array(value):
        return some_values(value) if depth else None
    if _is_table(value):
        return _portable(value.iloc[:_SAMPLED].to_numpy().tolist())
    if type(value) in (list, tuple, range, dict):
        # Within a sample they come from all over it, since texts often begin with the same tokens.
        spread = value.values() if type(value) is dict else value if depth == 3 else value[::len(value) // 8 or 1]
        return [_portable(each, depth - 1) for each in itertools.islice(spread, _SAMPLED)] if depth else None
    return int(value) if isinstance(value, numbers.Integral) else None


def _is_stage(value: Any) -> bool:
    return any(kind.__name__ == "_BaseExamplesIterable" for kind in type(value).__mro__)


def _stages(value: Any) -> Iterator[Any]:
    """The objects through which a dataset's samples pass."""
    for name in ("_ex_iterable", "ex_iterable", "ex_iterables"):
        each = vars(value).get(name)
        for stage in filter(_is_stage, each if type(each) is list else [each]):
            yield stage
            yield from _stages(stage)


def _stage_names(dataset: Any) -> set[str]:
    return {type(each).__name__ for each in _stages(dataset)}


def has_position(dataset: Any) -> bool:
    """Whether it is such a dataset. Its `state_dict` then says how far it has been read."""
    library = sys.modules.get("datasets")
    return type(dataset) is getattr(library, "IterableDataset", None) and bool(_stage_names(dataset))


def has_shuffle_buffer(dataset: Any) -> bool:
    """The samples in such a buffer are not part of the dataset's state."""
    return "BufferShuffledExamplesIterable" in _stage_names(dataset)


def is_random_part(dataset: Any) -> bool:
    """Whether it takes or skips samples after it has put them in a random order."""
    return has_position(dataset) and any(hasattr(earlier, "generator") for stage in _stages(dataset)
                                         if type(stage).__name__ in _PARTS for earlier in _stages(stage))


def shard_count(dataset: Any) -> int:
    """The number of shards that together have exactly the dataset's samples; 1 if it cannot be divided."""
    count: int = getattr(dataset, "num_shards", 1) if hasattr(dataset, "shard") else 1
    return 1 if has_position(dataset) and _OF_THE_WHOLE & _stage_names(dataset) else count


def with_own_position(value: Any) -> Any:
    """Datasets that were made from one source share their stages, and so each iteration changes the state of all."""
    own = object.__new__(type(value))
    for name, each in vars(value).items():
        if _is_stage(each):
            each = with_own_position(each)
        elif type(each) is list and each and all(map(_is_stage, each)):
            each = [with_own_position(stage) for stage in each]
        elif name == "_state_dict":
            each = copy.deepcopy(each)
        vars(own)[name] = each
    return own
