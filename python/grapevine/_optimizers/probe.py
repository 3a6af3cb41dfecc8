"""Finds out whether an optimiser keeps a copy of the weights with which it would undo an exchange.

Real steps cannot show that, since a gradient may undo an exchange too. So a small copy of the optimiser makes steps
with constant gradients, and its weights are changed between them.
"""
from __future__ import annotations

import inspect
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NamedTuple

import torch

from .._compat import shards
from .small_copy import clone, copy_of, corner, flat, parameters, step, without_side_effects

_STEPS = 12  # before and after the change; Lookahead uses its slow weights once in 5 to 10 steps
_STILL, _MOVING = 1e-7, 1e-2  # learning rates at which the weights stay in place, and at which they do not
_WEIGHT = -0.375  # far from sums of gradients and of their squares, which could be taken for a copy
_CHANGE = 0.5
_NEAR = 0.05  # the largest difference between the weights and a copy of them
_UNDONE = 0.1  # the smallest share of the change whose loss counts
_LONG_STEPS = 60  # after which an optimiser that keeps pulling the weights back has undone nearly all of the change

Place = tuple[Any, ...]  # of an optimiser's tensors for its parameters: names of attributes, and perhaps a key


class Finding(NamedTuple):
    undoes: bool = False  # nearly all of a change, and not only by master weights
    master_key: Any = None  # of the master weights in each parameter's state
    slow_weights: tuple[Place, ...] = ()  # they follow the weights, and take back a part of a change unless they get it
    undoes_part: bool = False  # by slow weights that were not found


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
    unit = limits.eps if value.dtype != weights.dtype else 0
    return exact.shape == rounded.shape and torch.allclose(exact, rounded.to(exact), unit, unit * limits.tiny,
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
    with without_side_effects():
        try:
            return _examine(copy_of(optimizer, corner))
        except Exception:  # any error of the optimiser's own code
            return None


def _examine(small: Any) -> Finding:
    if not any(each.any() for each in _copies(small)):  # so the weights may be chosen
        for each in parameters(small):
            each.detach().fill_(_WEIGHT)
    fresh = clone(small)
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
        seen.append({key: flat(value for value, _ in pairs) for key, pairs in copies.items()})
    return [key for key in seen[0] if all(key in each for each in seen) and not seen[0][key].equal(seen[-1][key])]


def _ignores_weights(small: Any) -> bool:
    """Whether one step undoes any change, as when it computes the weights from sums of gradients.

    One that clamps or normalises the weights lets at least one of these changes pass.
    """
    same = clone(small)
    _step(same, _STILL, count=1)
    for factor, offset in ((1, _CHANGE), (-1, 0), (0.99, 0), (1.01, 0)):
        changed = clone(small)
        for each in parameters(changed):
            each.detach().mul_(factor).add_(offset)
        change = flat(parameters(changed)) - flat(parameters(small))
        _step(changed, _STILL, count=1)
        left = flat(parameters(changed)) - flat(parameters(same))
        if not left.isfinite().all() or left.dot(change) > _UNDONE * change.dot(change):
            return False
    return True


def _remaining(small: Any, also: Callable[[Any], list[torch.Tensor]] = lambda _: [], steps: int = _STEPS) -> float:
    """The share of a change that outlasts the next steps, if the optimiser's tensors that `also` returns get it too.

    It is that of the parameter that loses most, since an optimiser may have master weights for only some.
    """
    same, changed = clone(small), clone(small)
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


def _step(small: Any, rate: float, count: int = _STEPS) -> None:
    for group in small.param_groups:
        group.update({"lr": rate}, **dict.fromkeys(group.keys() & {"relative_step"}, False))
    step(small, count, {each: torch.ones_like(each) for each in parameters(small) if each.requires_grad})
