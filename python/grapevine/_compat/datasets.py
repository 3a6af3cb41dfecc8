"""How one of Hugging Face's iterable datasets was made, and a copy of it that has a position of its own."""

import copy
import sys
from collections.abc import Iterator
from typing import Any

# `shard` applies these to each shard. After skip(), the shards would contain held-out samples, and interleaved ones
# would each end with their shortest source.
_OF_THE_WHOLE = {"SkipExamplesIterable", "TakeExamplesIterable", "RepeatExamplesIterable",
                 "CyclingMultiSourcesExamplesIterable", "RandomlyCyclingMultiSourcesExamplesIterable"}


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
