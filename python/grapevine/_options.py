"""The options of `grapevine.join`, and checks that the calls come in the right order."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from ._errors import Error

if TYPE_CHECKING:
    from ._nesterov import Nesterov


class Options(NamedTuple):
    every: int | None = None
    lr_scale: str = "sqrt"
    exchange_frozen: bool = False
    outer: Nesterov | None = None


# The classes that accelerate, Fabric, torch.compile and DDP put around PyTorch's own, and where they keep it.
_WRAPPERS = {"AcceleratedOptimizer": "optimizer", "AcceleratedScheduler": "scheduler", "OptimizedModule": "_orig_mod",
             "_FabricModule": "module", "_FabricOptimizer": "optimizer", "DistributedDataParallel": "module"}


def unwrap(prepared: Any) -> Any:
    """PyTorch's own object, whatever other libraries have put around it."""
    for kind in type(prepared).__mro__:
        if kind.__name__ in _WRAPPERS:
            return unwrap(getattr(prepared, _WRAPPERS[kind.__name__]))
    return prepared


def check_joined(models: list[Any], optimizers: list[Any], carry: list[Any]) -> None:
    """Checks attributes instead of types, since PyTorch may not have been imported."""
    for objects, attribute, wanted in ((models, "named_parameters", "the model, a torch.nn.Module"),
                                       (optimizers, "param_groups", "the optimizer, a torch.optim.Optimizer"),
                                       (carry, "load_state_dict", "an object with state_dict() and load_state_dict()")):
        for each in objects:
            if not hasattr(each, attribute):
                raise TypeError(f"join(model, optimizer, *carry): found a {type(each).__name__} in place of {wanted}")


def check_first_join(joined: bool) -> None:
    if joined:
        raise Error("join() was called before: a process is one member of one job, so pass lists to train several "
                    "models")


def check_first_epoch(began: bool, joined: bool, has_batches: bool) -> None:
    if began:
        raise Error("epochs() was called before: a job has one loop over its epochs")
    if not joined:
        raise Error("call grapevine.join(model, optimizer) before the first epoch")
    if not has_batches:
        raise Error("make the training set's loader with grapevine.loader(), or wrap it in grapevine.share(), "
                    "before the first epoch")


def check_finish(began: bool, finished: bool) -> None:
    if not began:
        raise Error("finish() ends the loop over grapevine.epochs(n), and there was none")
    if finished:
        raise Error("finish() was called before: by this script, or by a callback of grapevine's")


def check(options: Options) -> None:
    if options.every is not None and options.every < 1:
        raise ValueError(f"join(): every is {options.every}, and must be at least 1")
    if options.outer is not None:
        from ._nesterov import Nesterov

        if not isinstance(options.outer, Nesterov):
            raise TypeError(f"join(): outer is {options.outer!r}, and must be made by grapevine.Nesterov()")
    if options.lr_scale not in ("none", "sqrt", "linear"):
        raise ValueError(f'join(): lr_scale is {options.lr_scale!r}, and must be "none", "sqrt" or "linear"')
