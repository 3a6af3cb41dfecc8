"""The one pair of hooks around each step of the script's optimisers, which scales their learning rates."""
from __future__ import annotations

import functools
from collections.abc import Callable
from numbers import Real
from typing import Any, NamedTuple

import torch
from torch.optim.optimizer import register_optimizer_step_post_hook

from .._compat import at_end_of_job
from .._compat.torch import around_step, never_compiled, was_written
from .._types import Unsupported
from .probe import inner_optimizers
from .scales import Scale
from .small_copy import parameters


class _Scaled(NamedTuple):
    """A learning rate or a weight decay that is multiplied at present."""

    settings: dict[str, Any]  # a parameter group, or the optimiser's attributes
    name: str
    own: Any
    scaled: Any
    factor: float


def is_capturing() -> bool:
    """Whether a step is only being recorded, so that it changes no weight now."""
    return torch.cuda.is_initialized() and torch.cuda.is_current_stream_capturing()


def _differ(rate: Any, other: Any) -> bool:
    """False if that cannot be known: tensors cannot be read while a CUDA graph is recorded."""
    if not all(isinstance(each, (Real, torch.Tensor)) for each in (rate, other)):
        return False
    unequal = rate != other
    return not is_capturing() and bool(unequal.any()) if isinstance(unequal, torch.Tensor) else bool(unequal)


class StepHooks:
    """A step of an inner optimiser or of a base class is part of the step that calls it.

    Learning rates and weight decays are scaled during the step only, and not in its closure, where Lightning runs
    `training_step`. So schedulers, the script and checkpoints see and set their own.
    """

    def __init__(self, optimizers: list[Any], before: Callable[[Any], None], after: Callable[[Any], None],
                 scale: Callable[[Any], Scale] = lambda _: Scale(),
                 with_gradients: Callable[[Any], None] = lambda _: None,
                 warn: Callable[[str, str], None] = lambda *_: None) -> None:
        """All but `warn` get one of `optimizers`. `with_gradients`: see `around_step`."""
        self._before, self._after, self._scale_of, self._warn = before, after, scale, warn
        self._depth = dict.fromkeys(map(id, optimizers), 0)  # calls of step() that have not returned
        self._scaled: dict[int, list[_Scaled]] = {}  # by optimiser
        self._not_always_set: set[tuple[int, int]] = set()  # by optimiser and place there: a step has left it alone
        self._known = {id(each): each for each in optimizers}
        for optimizer in optimizers:
            inner = {id(each): each for each in inner_optimizers(optimizer) if id(each) not in self._known}
            self._known |= inner
            for each in (optimizer, *inner.values()):
                around_step(each, functools.partial(self._enter, optimizer), functools.partial(self._leave, optimizer),
                            functools.partial(with_gradients, optimizer),
                            functools.partial(self._unscale, id(optimizer)), functools.partial(self._scale, optimizer))

    def watch_others(self, models: list[torch.nn.Module], on_step: Callable[[Any], None]) -> None:
        """From now on, any other optimiser that updates these models raises. `on_step` gets the remaining ones."""
        own = {id(each) for model in models for each in model.parameters()}

        def check(optimizer: Any, *_: object) -> None:
            if id(optimizer) in self._known or any(self._depth.values()):
                return
            if any(id(each) in own for each in parameters(optimizer)):
                raise Unsupported("this optimizer updates the model but was not passed to join(); create all "
                                  "optimizers before join() and pass them in a list. To change a learning rate, set "
                                  "it in param_groups. With Lightning, return it from configure_optimizers, or keep "
                                  "the layers that a callback trains in that callback")
            on_step(optimizer)

        at_end_of_job(register_optimizer_step_post_hook(never_compiled(check)).remove)

    def forget_failed_steps(self) -> None:
        """Call it outside of any step. PyTorch calls no hook after one that has raised an error."""
        for key in self._depth:
            self._end(key)

    def _enter(self, optimizer: Any) -> None:
        key = id(optimizer)
        if not self._depth[key]:
            self._before(optimizer)
        self._depth[key] += 1
        self._scale(optimizer)

    def _leave(self, optimizer: Any) -> None:
        key = id(optimizer)
        self._depth[key] -= 1
        if self._depth[key] <= 0:
            self._end(key)
            self._after(optimizer)

    def _end(self, key: int) -> None:
        self._depth[key] = 0
        self._unscale(key, at_end=True)

    def _scale(self, optimizer: Any) -> None:
        key = id(optimizer)
        if not self._depth[key] or key in self._scaled or (scale := self._scale_of(optimizer)).factor == 1:
            return
        places = [(group, "lr", scale.factor) for group in optimizer.param_groups]
        places += [(each.settings(optimizer), each.name, scale.factor**-each.power) for each in scale.decays]
        self._scaled[key] = [_Scaled(settings, name, own, own * factor, factor) for settings, name, factor in places
                             if (own := settings.get(name)) is not None]
        for each in self._scaled[key]:
            each.settings[each.name] = each.scaled

    def _unscale(self, key: int, at_end: bool = False) -> None:
        """A value that was set meanwhile may come from the scaled one, so the next step must not multiply it again.

        The exception is a constant schedule, which sets the script's own value in every step. A decay by exactly the
        factor gives that value too, but only in some steps.
        """
        for at, (settings, name, own, scaled, factor) in enumerate(self._scaled.pop(key, ())):
            now, settings[name] = settings.get(name, scaled), own
            is_untouched = now is scaled and not was_written(scaled)
            if is_untouched or not factor or not _differ(now, own * factor):
                if at_end and factor:
                    self._not_always_set.add((key, at))
                continue
            if (key, at) in self._not_always_set or _differ(now, own):
                if now is scaled:  # the script or a compiled step may hold its tensor
                    own.detach().copy_(scaled.detach() / factor)
                else:
                    settings[name] = now / factor
            self._warn("RateSetByOptimizer", "the optimizer or one of its hooks sets the learning rate or the weight "
                       "decay inside of step(). This value may lack the factor for the number of workers, and follows "
                       "only this worker's steps; if that matters, set it with a scheduler outside of step()")
