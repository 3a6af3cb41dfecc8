"""The one pair of hooks around each step of the script's optimisers, and the factor of their learning rates."""
from __future__ import annotations

import functools
from collections.abc import Callable
from numbers import Real
from typing import Any

import torch
from torch.optim.optimizer import register_optimizer_step_post_hook

from .._compat import until_job_ends
from .._compat.torch import around_step, never_compiled, was_written
from .._types import Unsupported
from .probe import inner_optimizers, parameters

_POWERS = {"auto": 0.5, "none": 0.0, "sqrt": 0.5, "linear": 1.0}
_STEPS_TO_DOUBLE = 50  # as in worker/builtin/optimizer/schedule.h


def rate_factor(lr_scale: str, workers: float) -> float:
    return float(workers ** _POWERS[lr_scale])


def ramped(counted: float, workers: int) -> float:
    """With a ramp: the workers that the factor counts one step later."""
    return min(counted * float(2 ** (1 / _STEPS_TO_DOUBLE)), workers)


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

    The learning rates are multiplied during the step only, and not in its closure, where Lightning runs
    `training_step`. So schedulers and the script see and set their own.
    """

    def __init__(self, optimizers: list[Any], before: Callable[[Any], None], after: Callable[[Any], None],
                 factor: Callable[[Any], float] = lambda _: 1.0, with_gradients: Callable[[], None] = lambda: None,
                 warn: Callable[[str, str], None] = lambda *_: None) -> None:
        """`before`, `after` and `factor` get one of `optimizers`. `with_gradients`: see `around_step`."""
        self._before, self._after, self._factor, self._warn = before, after, factor, warn
        self._depth = dict.fromkeys(map(id, optimizers), 0)  # calls of step() that have not returned
        # By optimiser: each scaled group, its own rate, the scaled rate, and the factor.
        self._rates: dict[int, list[tuple[dict[str, Any], Any, Any, float]]] = {}
        self._not_always_set: set[tuple[int, int]] = set()  # by optimiser and group: a step has left the rate alone
        self._known = {id(each): each for each in optimizers}
        for optimizer in optimizers:
            inner = {id(each): each for each in inner_optimizers(optimizer) if id(each) not in self._known}
            self._known |= inner
            for each in (optimizer, *inner.values()):
                around_step(each, functools.partial(self._enter, optimizer), functools.partial(self._leave, optimizer),
                            with_gradients, functools.partial(self._unscale, id(optimizer)),
                            functools.partial(self._scale, optimizer))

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

        until_job_ends(register_optimizer_step_post_hook(never_compiled(check)))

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
        if self._depth[key] and key not in self._rates and (factor := self._factor(optimizer)) != 1:
            groups = [each for each in optimizer.param_groups if each.get("lr") is not None]
            self._rates[key] = [(each, each["lr"], each["lr"] * factor, factor) for each in groups]
            for group, _, scaled, _ in self._rates[key]:
                group["lr"] = scaled

    def _unscale(self, key: int, at_end: bool = False) -> None:
        """A rate that was set meanwhile may come from the scaled one, so the next step must not multiply it again.

        The exception is a constant schedule, which sets the script's own rate in every step. A decay by exactly the
        factor gives that rate too, but only in some steps.
        """
        for at, (group, rate, scaled, factor) in enumerate(self._rates.pop(key, ())):
            now, group["lr"] = group.get("lr", scaled), rate
            is_untouched = now is scaled and not was_written(scaled)
            if is_untouched or not factor or not _differ(now, rate * factor):
                if at_end and factor:
                    self._not_always_set.add((key, at))
                continue
            if (key, at) in self._not_always_set or _differ(now, rate):
                if now is scaled:  # the script or a compiled step may hold its tensor
                    rate.detach().copy_(scaled.detach() / factor)
                else:
                    group["lr"] = now / factor
            self._warn("RateSetByOptimizer", "the optimizer or one of its hooks sets the learning rate inside of "
                       "step(). This rate may lack the factor for the number of workers, and follows only this "
                       "worker's steps; if that matters, set it with a scheduler outside of step()")
