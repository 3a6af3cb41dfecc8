"""Finds the copies that a script has made of its model, such as a reference model or a moving average."""
from __future__ import annotations

import contextlib
import gc
import weakref
from collections.abc import Mapping

import torch

from .._compat import shards
from .checkpoint import load_matching, with_values
from .tensors import modules

_SAMPLED = 64  # values of each tensor, by which a copy is recognised

Tensors = Mapping[str, torch.Tensor]


class Copies:
    """All modules that have the weights which the model has now, also those that were read from the same files."""

    def __init__(self, model: torch.nn.Module) -> None:
        self._prefix, core = _core(model)
        self._names, self._initial = _parameter_names(core), samples_of(core)
        self.loaded: weakref.WeakSet[torch.nn.Module] = weakref.WeakSet()

    def load(self, of_model: Tensors) -> None:
        """Gives them the tensors that the model has got since."""
        tensors = under(self._prefix, of_model)
        for each in [each for each in gc.get_objects() if issubclass(type(each), torch.nn.Module)]:
            if _parameter_names(each) == self._names and are_in(samples_of(each), self._initial):
                load_matching([each], tensors)
                self.loaded.add(each)


def under(prefix: str, tensors: Tensors) -> Tensors:
    return {name.removeprefix(prefix): each for name, each in tensors.items() if name.startswith(prefix)}


def samples_of(module: torch.nn.Module) -> Tensors:
    return {name: each.flatten()[::each.numel() // _SAMPLED + 1].to("cpu", copy=True)
            for name, each in with_values([module]) if shards.is_plain(each) and each.is_floating_point()}


def are_in(samples: Tensors, others: Tensors, prefix: str = "") -> bool:
    """One of the two may have been converted to another type."""
    def is_equal(one: torch.Tensor, other: torch.Tensor | None) -> bool:
        return other is not None and (one.to(other.dtype).equal(other) or other.to(one.dtype).equal(one))

    return bool(samples) and all(is_equal(each, others.get(prefix + name)) for name, each in samples.items())


def _core(model: torch.nn.Module) -> tuple[str, torch.nn.Module]:
    """The innermost module with all parameters, as the network in a LightningModule. A copy of either contains it."""
    count = len(_parameter_names(model))
    return [each for each in modules([model]) if len(_parameter_names(each[1])) == count][-1 if count else 0]


def _parameter_names(module: torch.nn.Module) -> list[str]:
    with contextlib.suppress(AttributeError):  # its constructor has not run
        return [name for name, _ in module.named_parameters()]
    return []
