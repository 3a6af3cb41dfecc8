"""Finds out whether an optimiser keeps a copy of the weights with which it would undo an exchange.

Real steps cannot show that, since a gradient may undo an exchange too. So a small copy of the optimiser makes steps
with constant gradients, and its weights are changed between them.
"""
from __future__ import annotations

import contextlib
import copy
import enum
import inspect
import io
import numbers
import random
import sys
import types
import warnings
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NamedTuple

import torch

from .._compat import parameter_names, shards
from .._compat.torch import eagerly, holds_hooks, without_hooks_or_collectives

_SIZE = 2  # of each dimension of the copy's tensors
_STEPS = 12  # before and after the change; Lookahead uses its slow weights once in 5 to 10 steps
_STILL, _MOVING = 1e-7, 1e-2  # learning rates at which the weights stay in place, and at which they do not
_WEIGHT = -0.375  # far from sums of gradients and of their squares, which could be taken for a copy
_CHANGE = 0.5
_LARGER = 16.0  # a gradient, besides that of 1
_NEAR = 0.05  # the largest difference between the weights and a copy of them
_UNDONE = 0.1  # the smallest share of the change whose loss counts
_LONG_STEPS = 60  # after which an optimiser that keeps pulling the weights back has undone nearly all of the change
_PLAIN = (type(None), numbers.Number, str, bytes, enum.Enum, type, torch.dtype, torch.device, torch.Size,
          types.BuiltinFunctionType)

Place = tuple[Any, ...]  # of an optimiser's tensors for its parameters: names of attributes, and perhaps a key


class Finding(NamedTuple):
    undoes: bool = False  # nearly all of a change, and not only by master weights
    master_key: Any = None  # of the master weights in each parameter's state
    slow_weights: tuple[Place, ...] = ()  # they follow the weights, and take back a part of a change unless they get it
    undoes_part: bool = False  # by slow weights that were not found


def parameters(optimizer: Any) -> list[torch.Tensor]:
    return [each for group in optimizer.param_groups for each in group["params"]]


def inner_optimizers(optimizer: Any) -> list[Any]:
    """Those that a wrapper such as SAM has as attributes."""
    values = [each for value in vars(optimizer).values() for each in (value if type(value) is list else [value])]
    return [each for each in values if isinstance(each, torch.optim.Optimizer) and each is not optimizer]


def rounds_to(value: Any, weights: torch.Tensor) -> bool:
    """Whether it is a tensor that gives the weights when it is rounded up or down to their type. Waits for a GPU."""
    if not (isinstance(value, torch.Tensor) and value.is_floating_point() and weights.is_floating_point()
            and value.shape == weights.shape and value.element_size() >= weights.element_size()):
        return False
    exact, rounded, limits = shards.local(value), shards.local(weights), torch.finfo(weights.dtype)
    step = limits.eps if value.dtype != weights.dtype else 0
    return exact.shape == rounded.shape and torch.allclose(exact, rounded.to(exact), step, step * limits.tiny,
                                                           equal_nan=True)


def copies_in_state(states: list[tuple[torch.Tensor, dict[Any, Any]]]) -> dict[Any, list[tuple[Any, torch.Tensor]]]:
    """The keys whose values all round to their parameters, with those values and parameters."""
    pairs = {key: [(state[key], each) for each, state in states if key in state]
             for key in dict.fromkeys(key for _, state in states for key in state)}
    return {key: alike for key, alike in pairs.items() if all(rounds_to(*pair) for pair in alike)}


def other_tensors(optimizer: Any) -> list[torch.Tensor]:
    """The floating-point tensors that it holds anywhere, except for its parameters."""
    seen = {id(each) for each in parameters(optimizer)}

    def walk(value: Any) -> Iterator[torch.Tensor]:
        if id(value) in seen:
            return
        seen.add(id(value))
        if isinstance(value, torch.Tensor):
            yield value
        elif isinstance(value, (dict, list, tuple)):
            for each in value.values() if isinstance(value, dict) else value:
                yield from walk(each)
        elif hasattr(value, "param_groups"):
            yield from walk(vars(value))

    return [each for each in walk(optimizer) if each.is_floating_point()]


def tensors_by_place(optimizer: Any, within: Place = ()) -> dict[Place, dict[torch.Tensor, torch.Tensor]]:
    """The tensors that it keeps for its parameters: in a dict by parameter, such as its state, or in a list."""
    own = parameters(optimizer)
    ids = {id(each) for each in own}
    found: dict[Place, dict[torch.Tensor, torch.Tensor]] = {}
    for name, value in vars(optimizer).items():
        pairs: Iterable[tuple[Any, Any]] = ()
        if isinstance(value, dict):
            pairs = value.items()
        elif type(value) is list:
            listed = [each for part in value for each in (part if type(part) is list else [part])]
            pairs = zip(own, listed, strict=True) if len(listed) == len(own) else ()
        elif isinstance(value, torch.optim.Optimizer) and not within:
            found |= tensors_by_place(value, (name,))
        for parameter, kept in (each for each in pairs if id(each[0]) in ids):
            for key, each in kept.items() if isinstance(kept, dict) else [(None, kept)]:
                if isinstance(each, torch.Tensor) and id(each) not in ids and each.shape == parameter.shape:
                    found.setdefault((*within, name, key), {})[parameter] = each
    return found


def tensors_at(optimizer: Any, places: Iterable[Place]) -> list[dict[torch.Tensor, torch.Tensor]]:
    """Two places may have the same tensors, if a wrapper shares the state of its inner optimiser."""
    found = tensors_by_place(optimizer)
    return list({id(next(iter(found[each].values()))): found[each] for each in places if each in found}.values())


def probe(optimizer: Any) -> Finding | None:
    """None if the optimiser cannot be copied or its copy cannot step, as with kernels that need a GPU."""
    if type(optimizer).__module__.split(".")[:2] == ["torch", "optim"]:
        return Finding()
    if inspect.unwrap(getattr(type(optimizer), "step", probe)) is inspect.unwrap(torch.optim.Optimizer.step):
        inner = inner_optimizers(optimizer)  # only they make steps
        return Finding() if inner and all(probe(each) == Finding() for each in inner) else None
    with _without_side_effects(), eagerly():
        try:
            return _examine(_copy(optimizer, _corner, {}))
        except Exception:  # any error of the optimiser's own code
            return None


def grows_with_gradient(optimizer: Any) -> bool:
    """Whether a larger gradient gives a longer step, as with SGD and unlike Adam."""
    lengths = []
    with _without_side_effects(), eagerly():
        try:
            for gradient in (1.0, _LARGER):
                small = _copy(optimizer, _corner, {})
                small.state.clear()  # of the script's own checkpoint
                before = _flat(parameters(small))
                _step(small, _MOVING, gradient=gradient)
                lengths.append((_flat(parameters(small)) - before).norm())
        except Exception:  # any error of the optimiser's own code
            return any(isinstance(each, torch.optim.SGD) for each in (optimizer, *inner_optimizers(optimizer)))
    return bool(lengths[1] > _LARGER**0.5 * lengths[0])


@contextlib.contextmanager
def _without_side_effects() -> Iterator[None]:
    """The script keeps its random numbers, and sees no output of the copy."""
    gpus = [torch.cuda.current_device()] if torch.cuda.is_initialized() else []
    with (torch.random.fork_rng(gpus, device_type="cuda"), without_hooks_or_collectives(), warnings.catch_warnings(),
          contextlib.redirect_stdout(io.StringIO()), contextlib.redirect_stderr(io.StringIO()),
          contextlib.ExitStack() as stack):
        warnings.simplefilter("ignore")
        stack.callback(random.setstate, random.getstate())
        if numpy_random := sys.modules.get("numpy") and sys.modules["numpy"].random:
            stack.callback(numpy_random.set_state, numpy_random.get_state())
        yield


def _examine(small: Any) -> Finding:
    if not any(each.any() for each in _copies(small)):  # so the weights may be chosen
        for each in parameters(small):
            each.detach().fill_(_WEIGHT)
    fresh = _clone(small)
    _step(small, _STILL)
    if not _copies(small) or (best := _remaining(small, _copies)) - _remaining(small) < _UNDONE:
        return Finding(undoes=_ignores_weights(small))
    for key in _keys_that_follow(fresh):
        if best - _remaining(small, _at([("state", key)])) < _UNDONE:
            return Finding(master_key=key)
    if _remaining(small, steps=_LONG_STEPS) < _UNDONE:
        return Finding(undoes=True)
    copies = {id(each) for each in _copies(small)}
    places = tuple(place for place, tensors in tensors_by_place(small).items()
                   if all(id(each) in copies for each in tensors.values()))
    if best - _remaining(small, _at(places)) < _UNDONE:
        return Finding(slow_weights=places)
    return Finding(undoes_part=True)


def _at(places: Iterable[Place]) -> Callable[[Any], list[torch.Tensor]]:
    return lambda small: [each for tensors in tensors_at(small, places) for each in tensors.values()]


def _keys_that_follow(small: Any) -> list[Any]:
    """The entries of the state that change, and that equal the weights after each step."""
    seen = []
    for _ in range(_STEPS):
        _step(small, _MOVING, count=1)
        copies = copies_in_state([(each, small.state.get(each, {})) for each in parameters(small)])
        seen.append({key: _flat(value for value, _ in pairs) for key, pairs in copies.items()})
    return [key for key in seen[0] if all(key in each for each in seen) and not seen[0][key].equal(seen[-1][key])]


def _ignores_weights(small: Any) -> bool:
    """Whether one step undoes any change, as when it computes the weights from sums of gradients.

    One that clamps or normalises the weights lets at least one of these changes pass.
    """
    same = _clone(small)
    _step(same, _STILL, count=1)
    for factor, offset in ((1, _CHANGE), (-1, 0), (0.99, 0), (1.01, 0)):
        changed = _clone(small)
        for each in parameters(changed):
            each.detach().mul_(factor).add_(offset)
        change = _flat(parameters(changed)) - _flat(parameters(small))
        _step(changed, _STILL, count=1)
        left = _flat(parameters(changed)) - _flat(parameters(same))
        if not left.isfinite().all() or left.dot(change) > _UNDONE * change.dot(change):
            return False
    return True


def _flat(tensors: Iterable[torch.Tensor]) -> torch.Tensor:
    return torch.cat([each.detach().double().flatten() for each in tensors])


def _remaining(small: Any, also: Callable[[Any], list[torch.Tensor]] = lambda _: [], steps: int = _STEPS) -> float:
    """The share of a change that outlasts the next steps, if the optimiser's tensors that `also` returns get it too.

    It is that of the parameter that loses most, since an optimiser may have master weights for only some.
    """
    same, changed = _clone(small), _clone(small)
    for each in (*parameters(changed), *also(changed)):
        each.detach().add_(_CHANGE)
    for each in (same, changed):
        _step(each, _STILL, steps)
    return min((after.detach().float() - before.detach().float()).mean().item() / _CHANGE
               for before, after in zip(parameters(same), parameters(changed), strict=True) if before.requires_grad)


def _copies(small: Any) -> list[torch.Tensor]:
    by_shape: dict[torch.Size, list[torch.Tensor]] = {}
    for each in parameters(small):
        by_shape.setdefault(each.shape, []).append(each.detach().double())
    weights = {shape: torch.stack(alike) for shape, alike in by_shape.items()}
    return [each for each in other_tensors(small) if each.shape in weights and each.numel()
            and ((each.detach() - weights[each.shape]).abs() < _NEAR).reshape(-1, each.numel()).all(1).any()]


def _step(small: Any, rate: float, count: int = _STEPS, gradient: float = 1.0) -> None:
    def closure() -> torch.Tensor:
        for each in parameters(small):
            each.grad = torch.full_like(each, gradient) if each.requires_grad else None
        return torch.ones(())

    torch.default_generator.manual_seed(0)
    for group in small.param_groups:
        group.update({"lr": rate}, **dict.fromkeys(group.keys() & {"fused", "capturable", "relative_step"}, False))
    closures = [closure] if parameter_names(small.step)[:1] == ["closure"] else []
    for _ in range(count):
        closure()
        small.step(*closures)


def _clone(small: Any) -> Any:
    return _copy(small, lambda tensor: tensor.detach().clone().requires_grad_(tensor.requires_grad), {})


def _copy(value: Any, convert: Callable[[torch.Tensor], torch.Tensor], made: dict[int, Any]) -> Any:
    """A deep copy with converted tensors. Raises for anything that might refer to the original."""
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


def _corner(tensor: torch.Tensor) -> torch.Tensor:
    """The first elements of each dimension, on the CPU."""
    part = shards.local(tensor)
    if type(part) is not torch.Tensor or part.element_size() == 1:  # quantised, so a kernel may need whole blocks
        raise TypeError(part.dtype)
    part = part[(slice(_SIZE),) * part.dim()]
    corner = torch.zeros([min(size, _SIZE) for size in tensor.shape], dtype=part.dtype, device="cpu")
    corner[tuple(map(slice, part.shape))] = part  # a rank may have less than the corner
    return corner.requires_grad_(tensor.requires_grad)
