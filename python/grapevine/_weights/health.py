"""Finds values that must not leave a worker. worker/checkpoint/finite_check.h has the same rules for what it loads.

Each function looks at this rank's parts only, and waits for a GPU.
"""
from __future__ import annotations

import math
from collections.abc import Iterable, Iterator
from typing import Any

import torch

from .._compat import shards
from .._optimizers.reset import nan_settings
from .encoding import pack
from .tensors import as_real, can_average


def _parts(tensors: Iterable[torch.Tensor]) -> Iterator[torch.Tensor]:
    """Those that can have a value that is not finite."""
    return (as_real(part) for part in map(shards.local, tensors)
            if shards.is_plain(part) and can_average(part) and part.numel())


def are_finite(tensors: Iterable[torch.Tensor]) -> bool:
    # The extremes are NaN if any value is. `isfinite` would allocate a tensor of the same size.
    return all(math.isfinite(part.amin()) and math.isfinite(part.amax()) for part in _parts(tensors))


def is_nan(value: object) -> bool:
    """Whether it is a NaN, or a tensor that has one."""
    if isinstance(value, torch.Tensor):
        return any(math.isnan(part.amax()) for part in _parts([value]))
    return isinstance(value, float) and math.isnan(value)


def tensors_in(value: Any, name: str) -> dict[str, torch.Tensor]:
    """Under the names that they have in a saved state."""
    found: dict[str, torch.Tensor] = {}
    pack(value, name, found, lambda *_: None)
    return found


def has_finite_state(optimizer: Any) -> bool:
    """A single number may be infinite, as a best loss so far is, unless it is an average of squares."""
    state = optimizer.state_dict().get("state", {})
    if any(nan_settings(optimizer, group) for group in optimizer.param_groups):
        return False
    if any(isinstance(value, float) and math.isnan(value) for each in state.values() if isinstance(each, dict)
           for value in each.values()):
        return False
    return all(not is_nan(each) if each.numel() == 1 and not name.endswith("_sq") else are_finite([each])
               for name, each in tensors_in(state, "state").items())
