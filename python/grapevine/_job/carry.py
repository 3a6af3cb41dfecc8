"""The state of the further objects that a script passes to `join`. It comes back equal, or it is refused."""
from __future__ import annotations

import copy
import functools
import inspect
from collections.abc import Mapping
from typing import Any

import torch

from .._compat import mapped, shards
from .._types import Unsupported
from .._weights.encoding import pack
from .._weights.frozen import address
from .._weights.health import tensors_in


def is_schedule(value: Any) -> bool:
    """Whether it sets an optimiser's rates in `step`. It need not be one of PyTorch's schedulers."""
    return (hasattr(getattr(value, "optimizer", None), "param_groups") and not hasattr(value, "param_groups")
            and hasattr(value, "step") and hasattr(value, "state_dict"))


def state_of(carry: Any) -> Any:
    """PyTorch takes all attributes of a scheduler for its state, also those that each worker must have of its own."""
    return _without_own(carry) if is_schedule(carry) else carry.state_dict()


def name_of(carry: Any) -> str:
    """Of its state, in `packed`."""
    return f"{type(carry).__name__}.state_dict()"


def packed(carry: Any, tensors: dict[str, torch.Tensor]) -> Any:
    """Its state: see `pack`. Raises if a value of that would not come back equal."""
    def refuse(name: str, value: Any) -> None:
        raise Unsupported(f"{name}, of an object passed to join(), has the type {type(value).__name__}, which cannot "
                          "be copied to other workers or to a checkpoint; let its state_dict() return tensors, "
                          "numbers, text and plain containers in its place, or leave it out")

    return pack(state_of(carry), name_of(carry), tensors, refuse)


def load(carry: Any, state: Any, name: str, tensors: Mapping[str, torch.Tensor]) -> None:
    """`tensors`: those of the state, which was packed under this `name`. The object gets copies of them.

    A copy is on the device of the tensor that it replaces.
    """
    now = state_of(carry)
    if state == {} and (now == {} or hasattr(carry, "get_scale")):  # a disabled GradScaler has none, as on a CPU
        return
    is_copied_again = isinstance(carry, torch.nn.Module)  # so that it needs no memory of a GPU
    # PyTorch's `load_state_dict` would overwrite these with the copies.
    is_standard = getattr(type(carry), "load_state_dict", None) is torch.nn.Module.load_state_dict
    parameters = carry.parameters() if is_standard else ()
    in_place = {address(each) for each in parameters if not torch.nn.parameter.is_lazy(each) and shards.is_plain(each)}
    placed = {}
    for key, own in tensors_in(now, name).items():
        if (saved := tensors.get(key)) is None:
            continue
        if shards.is_plain(own) and address(own) in in_place and own.shape == saved.shape:
            shards.copy_into(own, saved)
            placed[id(saved)] = own
        elif shards.is_sharded(own):
            placed[id(saved)] = shards.copy_for(own, saved)
        elif not is_copied_again:
            placed[id(saved)] = mapped.copy_to(own.device, saved)
    state = copy.deepcopy(state, placed)
    if is_schedule(carry):
        _with_own(state, carry)
    else:
        carry.load_state_dict(state)


def _is_own(value: Any) -> bool:
    return inspect.isroutine(value) or isinstance(value, (functools.partial, type, torch.optim.Optimizer))


def _without_own(value: Any) -> Any:
    """Functions and optimisers become None, and schedulers their state."""
    if is_schedule(value):
        return _without_own(value.state_dict())
    if type(value) is dict:
        return {key: _without_own(each) for key, each in value.items()}
    if type(value) in (list, tuple):
        return type(value)(map(_without_own, value))
    return None if _is_own(value) else value


def _with_own(value: Any, own: Any) -> Any:
    """The reverse of `_without_own`. It loads the schedulers."""
    if is_schedule(own):
        if value is not None:  # earlier releases stored no scheduler that is inside another
            own.load_state_dict(_with_own(value, own.state_dict()))
        return own
    if type(value) is dict and type(own) is dict:
        return {key: _with_own(each, own.get(key)) for key, each in value.items()}
    if type(value) in (list, tuple) and type(own) is type(value) and len(own) == len(value):
        return type(value)(_with_own(*pair) for pair in zip(value, own, strict=True))
    return own if _is_own(own) else value
