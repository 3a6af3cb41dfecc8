"""What the state of one of Hugging Face's iterable datasets says about how it was made."""

from typing import Any

# `shard` applies skip(), take() and repeat() to each shard. After skip(), the shards would contain held-out samples.
_OF_THE_WHOLE = {"SkipExamplesIterable", "TakeExamplesIterable", "RepeatExamplesIterable"}


def shard_count(dataset: Any) -> int:
    """The number of shards that together have exactly the dataset's samples; 1 if it cannot be divided."""
    count: int = getattr(dataset, "num_shards", 1) if hasattr(dataset, "shard") else 1
    return 1 if count > 1 and hasattr(dataset, "state_dict") and _needs_whole(dataset.state_dict()) else count


def _needs_whole(state: Any) -> bool:
    if isinstance(state, dict):
        return str(state.get("type")) in _OF_THE_WHOLE or any(map(_needs_whole, state.values()))
    return isinstance(state, list) and any(map(_needs_whole, state))
