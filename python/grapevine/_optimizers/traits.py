"""Finds out how an optimiser's step depends on the gradient and on the weight decay, by stepping a small copy."""
from __future__ import annotations

import functools
import math
from numbers import Real
from typing import Any, NamedTuple

import torch

from .probe import inner_optimizers
from .small_copy import clone, copy_of, corner, flat, parameters, step, without_side_effects

_STEPS = 6  # that are measured, after as many that are not: the first five of RAdam are those of SGD
_RATE, _DECAY = 2.0**-10, 0.5
_LARGER, _HEAVIER = 64.0, 4.0  # the factors of a second gradient, and of a second set of weights
_NOTICEABLE = 1e-3  # the least effect of a decay, as a share of the step; a smaller one may be a rounding error


class Decay(NamedTuple):
    """A setting that shrinks the weights whatever the gradient is: a decoupled weight decay."""

    group: int | None  # its number; None for an attribute of the optimiser
    name: str
    power: int = 1  # of the learning rate, by which the optimiser multiplies it

    def settings(self, optimizer: Any) -> dict[str, Any]:
        """Those that have it."""
        settings: dict[str, Any] = vars(optimizer) if self.group is None else optimizer.param_groups[self.group]
        return settings


class Traits(NamedTuple):
    like_sgd: bool = False  # a larger gradient gives a longer step, unlike with Adam
    decays: tuple[Decay, ...] = ()
    assumed: bool = False  # no copy could step


def traits_of(optimizer: Any) -> Traits:
    """If no copy can step, its decay counts as decoupled, as it is in the usual optimisers that need a GPU."""
    copies = () if _is_of_pytorch(type(optimizer)) else (_without_state, _with_state)
    with without_side_effects():
        for make in (*copies, _of_pytorch):
            try:
                return _examine(make(optimizer))
            except Exception:  # any error of the optimiser's own code
                continue
    return Traits(decays=tuple(each for each in _decay_settings(optimizer)
                               if each.settings(optimizer).get("decoupled_weight_decay", True)), assumed=True)


def _is_of_pytorch(kind: type) -> bool:
    return kind.__module__.split(".")[:2] == ["torch", "optim"] and kind is not torch.optim.Optimizer


def _in_float64(tensor: torch.Tensor) -> torch.Tensor:
    """In a warm-up, a float32 weight would hardly show the decay."""
    return corner(tensor).detach().to(torch.promote_types(tensor.dtype, torch.float64))


def _one_of_each_rank(group: dict[str, Any]) -> list[torch.Tensor]:
    return list({each.dim(): each for each in group["params"]}.values())


def _without_state(optimizer: Any) -> Any:
    """The state may be that of the script's own checkpoint. Few parameters are trained, since steps take time."""
    small = copy_of(optimizer, _in_float64)
    for each in (small, *inner_optimizers(small)):
        each.state.clear()
    for group in small.param_groups:
        for parameter in _one_of_each_rank(group):
            parameter.requires_grad_()
    return small


def _with_state(optimizer: Any) -> Any:
    """For one whose constructor makes the state, or that needs float32 or a gradient for each parameter."""
    small = copy_of(optimizer, lambda tensor: corner(tensor).detach().float())
    for parameter in parameters(small):
        parameter.requires_grad_()
    return small


def _of_pytorch(optimizer: Any) -> Any:
    """A new optimiser with the same settings, of the class of PyTorch that it is, derives from or wraps."""
    kind = next(kind for each in (optimizer, *inner_optimizers(optimizer)) for kind in type(each).__mro__
                if _is_of_pytorch(kind))
    return kind([{**copy_of({name: group[name] for name in group.keys() - {"params", "param_names"}}, corner),
                  "params": [_in_float64(each).requires_grad_() for each in _one_of_each_rank(group)]}
                 for group in optimizer.param_groups])


def _decay_settings(optimizer: Any) -> list[Decay]:
    """All that may be decoupled."""
    return [Decay(number, name) for number, settings in ((None, vars(optimizer)), *enumerate(optimizer.param_groups))
            for name, value in settings.items() if ("weight_decay" in str(name) or name == "wd")
            and isinstance(value, (Real, torch.Tensor)) and not isinstance(value, bool)]


def _examine(small: Any) -> Traits:
    settings = _decay_settings(small)

    @functools.cache
    def moved(name: str = "", rate: float = _RATE, gradient: float = 1.0, weight: float = 1.0) -> list[torch.Tensor]:
        """With only the settings of this name above 0."""
        return _moved(clone(small), {each: _DECAY * (each.name == name) for each in settings}, rate, gradient, weight)

    def length(steps: list[torch.Tensor], group: int | None = None) -> float:
        return float((torch.cat(steps) if group is None else steps[group]).norm())

    def effect(decay: Decay, **values: float) -> float:
        pairs = zip(moved(decay.name, **values), moved(**values), strict=True)
        return length([with_decay - without for with_decay, without in pairs], decay.group)

    def power_of(decay: Decay) -> int | None:
        """None for a coupled one. A larger gradient weakens that, while the other kind grows with the weights."""
        if (effect(decay) > _NOTICEABLE * length(moved(), decay.group)
                and effect(decay, gradient=_LARGER, weight=_HEAVIER) > _HEAVIER**0.5 * effect(decay)):
            return round(math.log2(effect(decay, rate=2 * _RATE) / effect(decay)))
        return None

    if length(moved(gradient=_LARGER)) > _LARGER**0.5 * length(moved()):
        return Traits(like_sgd=True)
    return Traits(decays=tuple(each._replace(power=power) for each in settings
                               if (power := power_of(each)) is not None))


def _moved(small: Any, decays: dict[Decay, float], rate: float, gradient: float, weight: float) -> list[torch.Tensor]:
    """The change of each group's weights. They are not parallel to the gradient, or LAMB would hide its decay."""
    def sloped(like: torch.Tensor, first: float, last: float) -> torch.Tensor:
        return torch.linspace(first, last, like.numel()).view(like.shape).to(like.dtype)

    def weights() -> list[torch.Tensor]:
        return [flat([torch.zeros(0), *group["params"]]) for group in small.param_groups]

    for decay, value in decays.items():
        decay.settings(small)[decay.name] = value
    for group in small.param_groups:
        group["lr"] = None if group.get("lr") is None else rate
    for each in parameters(small):
        each.detach().copy_(weight * sloped(each, 0.5, 1))
    if hasattr(small, "train"):  # a schedule-free one
        small.train()
    gradients = {each: gradient * sloped(each, 2, 1) for each in parameters(small) if each.requires_grad}
    step(small, _STEPS, gradients)
    before = weights()
    step(small, _STEPS, gradients)
    return [now - then for then, now in zip(before, weights(), strict=True)]
