"""Seeds Hugging Face's iterable datasets. It imports no other library."""
from __future__ import annotations

import functools
import inspect
import itertools
import sys
from collections.abc import Callable
from typing import Any

from . import force


def seed_streams(first: int) -> None:
    """Without a seed they shuffle and interleave by the system's entropy, and so differently in each worker."""
    def seeded(function: Callable[..., Any]) -> Callable[..., Any]:
        @functools.wraps(function)
        def call(*args: Any, **kwargs: Any) -> Any:
            bound = inspect.signature(function).bind(*args, **kwargs)
            if bound.arguments.get("seed") is None and bound.arguments.get("generator") is None:
                bound.arguments["seed"] = next(seeds)
            return function(*bound.args, **bound.kwargs)

        return call

    module, seeds = sys.modules["datasets.iterable_dataset"], itertools.count(first)
    for owner, name in ((module.IterableDataset, "shuffle"), (module, "_interleave_iterable_datasets")):
        force(owner, name, seeded(getattr(owner, name)))
