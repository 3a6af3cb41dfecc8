"""Returns an optimiser to the state before its first step, without a copy of that state.

Counts of steps are reset with the moments: Adam's bias correction needs both, or its next steps would be far too large.
"""
from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Container
from typing import Any

import torch

from .._compat import shards

# The initial values of the state of PyTorch's common optimisers.
_INITIAL = {"mu_product": 1.0, **dict.fromkeys(
    ("step", "momentum_buffer", "exp_avg", "exp_avg_sq", "max_exp_avg_sq", "exp_inf", "square_avg", "grad_avg",
     "acc_delta", "row_var", "col_var", "variance"), 0.0)}
# Entries of a parameter group in which Prodigy and D-Adaptation estimate a learning rate from the gradients.
_ESTIMATES = ("k", "d", "d_max", "d_hat", "d_numerator", "d_denom", "numerator_weighted", "gsq_weighted")


def nan_settings(optimizer: Any, group: dict[str, Any]) -> list[str]:
    """The entries of a parameter group that have become NaN."""
    def is_nan(value: object) -> bool:
        if isinstance(value, torch.Tensor):
            return bool(value.isnan().any())
        return isinstance(value, float) and math.isnan(value)

    defaults = getattr(optimizer, "defaults", {})
    return [key for key, value in group.items() if is_nan(value) and not is_nan(defaults.get(key))]


def _is_fillable(value: object) -> bool:
    return shards.is_plain(value) if isinstance(value, torch.Tensor) else isinstance(value, (int, float))


def _uniform_entries(optimizer: Any) -> dict[Any, float]:
    """The entries of the state that have one value everywhere, as those that an optimiser's constructor creates."""
    values = defaultdict(set)
    for state in (each for each in optimizer.state.values() if isinstance(each, dict)):
        for key, value in state.items():
            if key in _INITIAL or not _is_fillable(value):
                continue
            if not isinstance(value, torch.Tensor):
                values[key].add(value)
            elif (part := shards.local(value)).numel() and not part.is_complex():
                values[key].update((part.amin().item(), part.amax().item()))
    return {key: found.pop() for key, found in values.items() if len(found) == 1}


class OptimizerReset:
    def __init__(self, optimizer: Any) -> None:
        """Before training begins."""
        self._optimizer = optimizer
        self._initial = _uniform_entries(optimizer) | _INITIAL
        if isinstance(optimizer, torch.optim.Adagrad):  # the script may have loaded a state
            self._initial["sum"] = optimizer.defaults["initial_accumulator_value"]

    def reset(self, weights: Container[Any]) -> None:
        """`weights`: the keys of the state's copies of the weights, which the caller sets."""
        optimizer = self._optimizer
        if not self._fill(weights):
            optimizer.state.clear()  # the next step creates it again
        defaults = getattr(optimizer, "defaults", {})
        for group in optimizer.param_groups:
            for key in {*nan_settings(optimizer, group), *(group.keys() & _ESTIMATES if "d0" in group else ())}:
                if key in defaults:
                    group[key] = defaults[key]
                else:
                    del group[key]
            if (count := "k" if "weight_sum" in group else "step") in group:  # schedule-free optimisers; Apex
                group[count] *= 0

    def _fill(self, weights: Container[Any]) -> bool:
        """In place, since a CUDA graph may refer to the tensors. False if an initial value is unknown."""
        states = list(self._optimizer.state.values())
        if not all(isinstance(each, dict) for each in states):
            return False
        entries = [(state, key) for state in states for key in state if key not in weights and state[key] is not None]
        if not all(key in self._initial and _is_fillable(state[key]) for state, key in entries):
            return False
        for state, key in entries:
            if isinstance(state[key], torch.Tensor):
                shards.local(state[key]).fill_(self._initial[key])
            else:
                state[key] = type(state[key])(self._initial[key])
        return True
