"""How a dataset was made, and a copy of one of Hugging Face's iterable datasets that has a position of its own."""

import copy
import sys
import zlib
from collections.abc import Iterator
from typing import Any

import torch
from torch.utils.data import ConcatDataset, TensorDataset

# `shard` applies these to each shard. After skip(), the shards would contain held-out samples, and interleaved ones
# would each end with their shortest source.
_OF_THE_WHOLE = {"SkipExamplesIterable", "TakeExamplesIterable", "RepeatExamplesIterable",
                 "CyclingMultiSourcesExamplesIterable", "RandomlyCyclingMultiSourcesExamplesIterable"}
_SAMPLED = 64  # indices of each selection


def selection_digest(*parts: Any) -> int:
    """Of the samples that these datasets and samplers have taken from a larger set; 0 if that cannot be seen.

    It reads no sample, since that may open files which the loader's processes must not inherit.
    """
    try:
        found = [each for part in parts for each in _selections(part, depth=8)]
    except Exception:  # attributes of these names may be anything
        return 0
    return zlib.crc32(repr(found).encode()) if found else 0


def _selections(part: Any, depth: int) -> Iterator[Any]:
    """Those of PyTorch's Subset, SubsetRandomSampler and TensorDataset, of Hugging Face and of PyTorch Geometric."""
    own = getattr(part, "__dict__", {})
    indices: Any = own.get("indices", own.get("_indices"))
    if type(indices).__module__ == "datasets.table":
        indices = indices.slice(0, _SAMPLED).column(0).to_numpy()
    if isinstance(indices, (list, range, torch.Tensor)) or type(indices).__name__ == "ndarray":
        yield [int(each) for each in indices[:_SAMPLED] if _is_index(each)]
    if type(own.get("_data")).__module__ == "datasets.table":  # in memory, or mapped into it
        first = (column[0] for column in own["_data"].slice(0, 1).to_pydict().values())
        yield [each for each in first if _is_portable(each)]
    if type(part) is TensorDataset:  # floating-point numbers may be rounded differently on other nodes
        yield [each[:_SAMPLED].flatten()[:_SAMPLED].tolist() for each in part.tensors
               if type(each) is torch.Tensor and each.layout == torch.strided and each.dtype == torch.int64]
    for inner in (part.datasets if type(part) is ConcatDataset else [own.get("dataset")]) if depth else ():
        yield from _selections(inner, depth - 1) if inner is not None else ()


def _is_portable(value: Any) -> bool:
    """Whether it is the same on all nodes, unlike a path or a computed float."""
    if isinstance(value, list):
        return all(isinstance(each, int) for each in value)
    return isinstance(value, int) or isinstance(value, str) and "/" not in value


def _is_index(value: Any) -> bool:
    return isinstance(value, int) or getattr(value, "ndim", None) == 0 and "int" in str(value.dtype)


def _is_stage(value: Any) -> bool:
    return any(kind.__name__ == "_BaseExamplesIterable" for kind in type(value).__mro__)


def _stages(value: Any) -> Iterator[str]:
    """The names of the classes through which a dataset's samples pass."""
    for name in ("_ex_iterable", "ex_iterable", "ex_iterables"):
        each = vars(value).get(name)
        for stage in filter(_is_stage, each if type(each) is list else [each]):
            yield type(stage).__name__
            yield from _stages(stage)


def has_position(dataset: Any) -> bool:
    """Whether it is such a dataset. Its `state_dict` then says how far it has been read."""
    library = sys.modules.get("datasets")
    return type(dataset) is getattr(library, "IterableDataset", None) and any(_stages(dataset))


def has_shuffle_buffer(dataset: Any) -> bool:
    """The samples in such a buffer are not part of the dataset's state."""
    return "BufferShuffledExamplesIterable" in _stages(dataset)


def shard_count(dataset: Any) -> int:
    """The number of shards that together have exactly the dataset's samples; 1 if it cannot be divided."""
    count: int = getattr(dataset, "num_shards", 1) if hasattr(dataset, "shard") else 1
    return 1 if has_position(dataset) and _OF_THE_WHOLE & set(_stages(dataset)) else count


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
