"""Finds the copies that a script has made of its model, such as a reference model or a moving average."""
from __future__ import annotations

import contextlib
import gc
import weakref
from collections.abc import Mapping, Sequence

import torch

from .._compat import shards
from .._compat.torch import plain_name
from .checkpoint import load_matching, with_values
from .tensors import modules

_SAMPLED = 64  # values of each tensor, by which a copy is recognised

Tensors = Mapping[str, torch.Tensor]


class Copies:
    """All that has the weights which the model has now, also if it was read from the same files. No rank waits."""

    def __init__(self, model: torch.nn.Module) -> None:
        self._prefix, core = _core(model)
        self._sharded = {name: each for name, each in with_values([core]) if shards.is_sharded(each)}
        self._names, self._initial = _parameter_names(core), samples_of(core)
        trained = [plain_name(name) for name, each in core.named_parameters() if each.requires_grad]
        self._orders = list(self._initial), list(map(plain_name, self._names)), trained  # in which scripts list them
        self.loaded: weakref.WeakSet[torch.nn.Module] = weakref.WeakSet()

    def load(self, of_model: Tensors) -> None:
        """Gives all such modules the tensors that the model has got since."""
        tensors = under(self._prefix, of_model)
        for each in [each for each in gc.get_objects() if issubclass(type(each), torch.nn.Module)]:
            if _parameter_names(each) == self._names and are_in(samples_of(each, self._sharded), self._initial):
                load_matching([each], tensors)
                self.loaded.add(each)

    def load_listed(self, of_model: Tensors, listed: Sequence[torch.Tensor]) -> bool:
        """Likewise for tensors that follow each other here, as in a moving average. Returns whether it found them."""
        tensors, listed = under(self._prefix, of_model), list(filter(_can_sample, listed))
        for names in filter(None, self._orders):
            for first in range(len(listed) - len(names) + 1):
                if all(name in tensors and tensors[name].shape == listed[at].shape
                       and are_in({name: _sample(listed[at], self._sharded.get(name))}, self._initial)
                       for at, name in enumerate(names, first)):
                    for at, name in enumerate(names, first):
                        shards.copy_into(listed[at], tensors[name])
                    return True
        return False


def under(prefix: str, tensors: Tensors) -> Tensors:
    return {name.removeprefix(prefix): each for name, each in tensors.items() if name.startswith(prefix)}


def _can_sample(tensor: torch.Tensor) -> bool:
    return shards.is_plain(tensor) and tensor.is_floating_point()


def _sample(tensor: torch.Tensor, like: torch.Tensor | None) -> torch.Tensor:
    """Of this rank's part. A tensor that is not sharded has the part that `like` has."""
    part = shards.local(tensor)
    if like is not None and like.shape == tensor.shape and not shards.is_sharded(tensor):
        part = shards.part_of(part, like)
    return part.flatten()[::part.numel() // _SAMPLED + 1].to("cpu", copy=True)


def samples_of(module: torch.nn.Module, like: Tensors | None = None) -> Tensors:
    return {name: _sample(each, (like or {}).get(name)) for name, each in with_values([module]) if _can_sample(each)}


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
