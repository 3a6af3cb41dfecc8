"""The private names of PyTorch's modules and kernels."""

import contextlib
import functools
import pathlib
import sys
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from typing import Any

import torch

from . import Library, patch, until_job_ends

TORCH = Library("torch", "2.4", "2.15")
_NAMES = ("nn:Module._parameters", "nn:Module._buffers", "nn:Module._non_persistent_buffers_set",
          "nn.modules.batchnorm:_BatchNorm", "optim:Optimizer._optimizer_step_post_hooks")
_COMPILER_NAMES = ("_dynamo.eval_frame:OptimizedModule._orig_mod",)


def check() -> None:
    TORCH.check(_NAMES + (_COMPILER_NAMES if "torch._dynamo.eval_frame" in sys.modules else ()))


def own_tensors(module: torch.nn.Module, parameters: bool) -> Mapping[str, torch.Tensor | None]:
    """The module's parameters or buffers, without those of its children. Much faster than `named_parameters`."""
    return module._parameters if parameters else module._buffers


def is_persistent(module: torch.nn.Module, buffer: str) -> bool:
    return buffer not in module._non_persistent_buffers_set


def batch_norms(model: torch.nn.Module) -> list[Any]:
    """The layers that use running statistics."""
    return [each for each in model.modules()
            if isinstance(each, torch.nn.modules.batchnorm._BatchNorm) and each.track_running_stats]


def has_process_group() -> bool:
    return torch.distributed.is_available() and torch.distributed.is_initialized()


def plain_name(name: str) -> str:
    """Removes the parts that torch.compile and activation checkpointing add to a tensor's name.

    A script without a process group keeps the latter, since its job's checkpoints have them.
    """
    added = ("_orig_mod", "_checkpoint_wrapped_module") if has_process_group() else ("_orig_mod",)
    return ".".join(part for part in name.split(".") if part not in added)


def holds_hooks(attribute: str) -> bool:
    """Whether this attribute of an optimiser is one of PyTorch's dictionaries of hooks."""
    return attribute.startswith("_optimizer_") and attribute.endswith("_hooks")


def eagerly() -> contextlib.AbstractContextManager[Any]:
    """Within, torch.compile compiles nothing. That needs PyTorch 2.6."""
    if "torch._dynamo.eval_frame" in sys.modules and hasattr(torch.compiler, "set_stance"):
        stance: contextlib.AbstractContextManager[Any] = torch.compiler.set_stance("force_eager")
        return stance
    return contextlib.nullcontext()


@contextlib.contextmanager
def without_hooks_or_collectives() -> Iterator[None]:
    """Within, optimisers call no global hooks, and any use of the default process group raises."""
    def refuse() -> None:
        raise RuntimeError("the other ranks would not take part")

    replacements = [("torch.optim.optimizer", "_global_optimizer_pre_hooks", {}),
                    ("torch.optim.optimizer", "_global_optimizer_post_hooks", {}),
                    ("torch.distributed.distributed_c10d", "_get_default_group", refuse)]
    with contextlib.ExitStack() as stack:
        for module, name, value in replacements:
            if hasattr(owner := sys.modules.get(module), name):
                stack.callback(setattr, owner, name, getattr(owner, name))
                setattr(owner, name, value)
        yield


def around_step(optimizer: Any, before: Callable[[], Callable[[], None] | None], after: Callable[[], None]) -> None:
    """Calls these in each `optimizer.step()` until the job ends, also for a wrapper that has no hooks.

    `before` may return a function to call when the gradients exist: at once, or after each call of the step's closure.
    """
    def prepare(_: Any, args: tuple[Any, ...], kwargs: dict[str, Any]) -> tuple[tuple[Any, ...], dict[str, Any]]:
        if (action := before()) is None:
            return args, kwargs
        closure = next((each for each in (*args, kwargs.get("closure")) if callable(each) and each is not optimizer),
                       None)
        if closure is None:
            action()
            return args, kwargs

        def extended(*arguments: Any, **options: Any) -> Any:
            loss = closure(*arguments, **options)
            action()
            return loss

        return (tuple(extended if each is closure else each for each in args),
                {name: extended if each is closure else each for name, each in kwargs.items()})

    if hasattr(optimizer, "_optimizer_step_post_hooks"):
        until_job_ends(optimizer.register_step_pre_hook(prepare), optimizer.register_step_post_hook(lambda *_: after()))
        return
    step = optimizer.step

    def hooked(*args: Any, **kwargs: Any) -> Any:
        args, kwargs = prepare(optimizer, args, kwargs)
        loss = step(*args, **kwargs)
        after()
        return loss

    patch(optimizer, "step", hooked)


def apply_pairs(operation: str, pairs: list[tuple[torch.Tensor, torch.Tensor]], **options: float) -> None:
    """Calls `target.copy_(value)` or `target.add_(value, **options)` for each pair."""
    together = getattr(torch, f"_foreach_{operation}", None)  # optional, and much faster for small tensors
    if together is None:
        for target, value in pairs:
            getattr(target, operation)(value, **options)
        return
    # Up to PyTorch 2.10, the CUDA kernel of _foreach_copy_ writes all targets in the type of the first one.
    by_types = defaultdict(list)
    for target, value in pairs:
        by_types[target.dtype, value.dtype].append((target, value))
    for alike in by_types.values():
        together([target for target, _ in alike], [value for _, value in alike], **options)


def intercept_scheduler_steps(handle: Callable[[Any], bool]) -> None:
    """Makes `step()` of every scheduler call `handle` first, and do nothing else if that returns True."""
    def intercepted(step: Callable[..., None]) -> Callable[..., None]:
        return functools.wraps(step)(lambda scheduler, *args, **kwargs: (
            None if not (args or kwargs) and handle(scheduler) else step(scheduler, *args, **kwargs)))

    kinds = [torch.optim.lr_scheduler.LRScheduler]
    for kind in kinds:
        kinds += (each for each in kind.__subclasses__() if each not in kinds)
        if "step" in vars(kind):
            patch(kind, "step", intercepted(kind.step))


def wait_for_gloo() -> None:
    """For `atexit`: gloo aborts the process if it frees the tensors of the last collective while Python shuts down.

    The pod would fail after its script has ended, and another worker would repeat that end. `destroy_process_group`
    does not wait for gloo's threads, which have no name in older versions, so this waits until no other thread is
    runnable, for at most 5 seconds.
    """
    for _ in range(500):
        time.sleep(0.01)
        with contextlib.suppress(OSError):  # a thread has ended
            if sum(b") R " in each.read_bytes() for each in pathlib.Path("/proc/self/task").glob("*/stat")) <= 1:
                return
