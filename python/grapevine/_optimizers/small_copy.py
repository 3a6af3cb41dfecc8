"""Copies of an optimiser with tiny tensors on the CPU. Their steps show what it does, and the script notices none."""
from __future__ import annotations

import contextlib
import copy
import enum
import io
import numbers
import random
import sys
import types
import warnings
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

import torch

from .._compat import parameter_names, shards
from .._compat.torch import eagerly, holds_hooks, without_hooks_or_collectives

_SIZE = 2  # of each dimension of the copy's tensors
_PLAIN = (type(None), numbers.Number, str, bytes, enum.Enum, type, torch.dtype, torch.device, torch.Size,
          types.BuiltinFunctionType)


def parameters(optimizer: Any) -> list[torch.Tensor]:
    return [each for group in optimizer.param_groups for each in group["params"]]


def flat(tensors: Iterable[torch.Tensor]) -> torch.Tensor:
    return torch.cat([each.detach().double().flatten() for each in tensors])


@contextlib.contextmanager
def without_side_effects() -> Iterator[None]:
    """The script keeps its random numbers, and sees no output of the copy."""
    gpus = [torch.cuda.current_device()] if torch.cuda.is_initialized() else []
    with (torch.random.fork_rng(gpus, device_type="cuda"), without_hooks_or_collectives(), warnings.catch_warnings(),
          contextlib.redirect_stdout(io.StringIO()), contextlib.redirect_stderr(io.StringIO()),
          eagerly(), contextlib.ExitStack() as stack):
        warnings.simplefilter("ignore")
        stack.callback(random.setstate, random.getstate())
        if numpy_random := sys.modules.get("numpy") and sys.modules["numpy"].random:
            stack.callback(numpy_random.set_state, numpy_random.get_state())
        yield


def step(small: Any, count: int, gradients: Mapping[torch.Tensor, torch.Tensor]) -> None:
    """Makes so many steps, all with these gradients by parameter."""
    def closure() -> torch.Tensor:
        for each in parameters(small):
            each.grad = gradients[each].clone() if each in gradients else None
        return torch.ones(())

    torch.default_generator.manual_seed(0)
    for group in small.param_groups:
        group.update(dict.fromkeys(group.keys() & {"fused", "capturable"}, False))
    closures = [closure] if parameter_names(small.step)[:1] == ["closure"] else []
    for _ in range(count):
        closure()
        small.step(*closures)


def clone(small: Any) -> Any:
    return copy_of(small, lambda tensor: tensor.detach().clone().requires_grad_(tensor.requires_grad))


def copy_of(optimizer: Any, convert: Callable[[torch.Tensor], torch.Tensor]) -> Any:
    """A deep copy with converted tensors. Raises for anything that might refer to the original."""
    return _copy(optimizer, convert, {})


def _copy(value: Any, convert: Callable[[torch.Tensor], torch.Tensor], made: dict[int, Any]) -> Any:
    def copied(each: Any) -> Any:
        return _copy(each, convert, made)

    if isinstance(value, _PLAIN) or isinstance(value, types.FunctionType) and not value.__closure__:
        return value
    if id(value) in made:
        return made[id(value)]
    if isinstance(value, torch.Tensor):
        made[id(value)] = convert(value)
    elif isinstance(value, dict):
        made[id(value)] = entries = copy.copy(value)
        entries.clear()
        for key, each in value.items():
            entries[copied(key)] = copied(each)
    elif type(value) in (list, tuple, set):
        made[id(value)] = type(value)(copied(each) for each in value)
    elif isinstance(value, types.MethodType):
        return types.MethodType(value.__func__, copied(value.__self__))
    elif hasattr(value, "param_groups"):
        made[id(value)] = small = object.__new__(type(value))
        # A scheduler replaces `step` by a function that calls the original optimiser.
        vars(small).update({name: type(each)() if holds_hooks(name) else copied(each)
                            for name, each in vars(value).items() if name != "step"})
    else:
        raise TypeError(type(value))
    return made[id(value)]


def corner(tensor: torch.Tensor) -> torch.Tensor:
    """The first elements of each dimension, on the CPU."""
    part = shards.local(tensor)
    if type(part) is not torch.Tensor or part.element_size() == 1:  # quantised, so a kernel may need whole blocks
        raise TypeError(part.dtype)
    part = part[(slice(_SIZE),) * part.dim()]
    first = torch.zeros([min(size, _SIZE) for size in tensor.shape], dtype=part.dtype, device="cpu")
    first[tuple(map(slice, part.shape))] = part  # a rank may have less than the corner
    return first.requires_grad_(tensor.requires_grad)
