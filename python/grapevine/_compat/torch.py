"""The private names of PyTorch's modules and kernels."""
from __future__ import annotations

import contextlib
import functools
import pathlib
import sys
import time
import types
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from typing import Any, cast

import torch

from . import Library, at_end_of_job, patch

TORCH = Library("torch", "2.11", "2.16")
_NAMES = ("nn:Module._parameters", "nn:Module._buffers", "nn:Module._non_persistent_buffers_set",
          "nn.modules.batchnorm:_NormBase",
          "optim:Optimizer._optimizer_step_post_hooks", "_tensor:Tensor._version")
_COMPILER_NAMES = ("_dynamo.eval_frame:OptimizedModule._orig_mod",)


def check() -> None:
    TORCH.check(_NAMES + (_COMPILER_NAMES if "torch._dynamo.eval_frame" in sys.modules else ()))


def own_tensors(module: torch.nn.Module, parameters: bool) -> Mapping[str, torch.Tensor | None]:
    """The module's parameters or buffers, without those of its children. Much faster than `named_parameters`."""
    return module._parameters if parameters else module._buffers


def is_persistent(module: torch.nn.Module, buffer: str) -> bool:
    return buffer not in module._non_persistent_buffers_set


def was_written(value: object) -> bool:
    """Whether this is a tensor that has been changed in place. It does not wait for a GPU."""
    return isinstance(value, torch.Tensor) and not value.is_inference() and value._version > 0


def keeps_statistics(module: torch.nn.Module) -> bool:
    """Whether it is a layer of PyTorch whose buffers are running statistics, or the estimate of a spectral norm."""
    return (isinstance(module, torch.nn.modules.batchnorm._NormBase) or type(module).__module__.startswith("torch.ao.")
            or type(module).__name__ == "_SpectralNorm" or set(module._buffers) == {"weight_u", "weight_v"})


def buffers_that_ddp_ignores(model: torch.nn.Module) -> set[str]:
    return {plain_name(name) for name in getattr(model, "_ddp_params_and_buffers_to_ignore", ())}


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
    """Within, torch.compile compiles nothing."""
    if "torch._dynamo.eval_frame" in sys.modules:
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


def never_compiled[Function: Callable[..., Any]](function: Function) -> Function:
    """For a hook that torch.compile would trace as a part of the script's function. Optimisers import the compiler."""
    return cast(Function, torch.compiler.disable(function)) if "torch._dynamo" in sys.modules else function


def around_step(optimizer: Any, before: Callable[[], None], after: Callable[[], None],
                with_gradients: Callable[[], None], before_closure: Callable[[], None],
                after_closure: Callable[[], None]) -> None:
    """Calls these in each `optimizer.step()` until the job ends, also for a wrapper that has no hooks.

    `with_gradients` comes before `before`, or after each call of the closure if the step has one.
    """
    enter_closure: Callable[[], None] = never_compiled(lambda: before_closure())

    @never_compiled
    def leave_closure() -> None:
        with_gradients()
        after_closure()

    def followed(closure: Callable[..., Any]) -> Callable[..., Any]:
        @functools.wraps(closure)
        def call(*args: Any, **kwargs: Any) -> Any:
            enter_closure()
            loss = closure(*args, **kwargs)
            leave_closure()
            return loss

        return call

    @never_compiled
    def first(_: Any, args: tuple[Any, ...], kwargs: dict[str, Any]) -> tuple[tuple[Any, ...], dict[str, Any]]:
        """`args` begin with the optimiser."""
        if _is_closure(kwargs.get("closure")):
            kwargs = {**kwargs, "closure": followed(kwargs["closure"])}
        elif len(args) > 1 and _is_closure(args[1]):
            args = (args[0], followed(args[1]), *args[2:])
        else:
            with_gradients()
        before()
        return args, kwargs

    last: Callable[..., None] = never_compiled(lambda *_: after())
    if hasattr(optimizer, "_optimizer_step_post_hooks"):
        at_end_of_job(optimizer.register_step_pre_hook(first).remove, optimizer.register_step_post_hook(last).remove)
        return
    step = optimizer.step

    def hooked(*args: Any, **kwargs: Any) -> Any:
        args, kwargs = first(optimizer, (optimizer, *args), kwargs)
        loss = step(*args[1:], **kwargs)
        last()
        return loss

    patch(optimizer, "step", hooked)


def _is_closure(value: Any) -> bool:
    """Any other callable object, such as a model, may have attributes that the optimiser needs."""
    return isinstance(value, (types.FunctionType, types.MethodType, functools.partial))


class ForwardHook:
    """Calls a function before the forward pass of every module, while it is switched on and until the job ends."""

    def __init__(self, action: Callable[[], None]) -> None:
        self._action: Callable[[], None] | None = action
        self._handle: Any = None
        at_end_of_job(self.remove)

    def switch(self, on: bool) -> None:
        """It stays off in a script that compiles, since a global hook would make that compile again."""
        if not on and self._handle is not None:
            self._handle.remove()
            self._handle = None
        elif on and self._handle is None and (action := self._action) is not None and not _has_compiled():
            self._handle = torch.nn.modules.module.register_module_forward_pre_hook(
                lambda *_: None if torch.compiler.is_compiling() else action())

    def remove(self) -> None:
        self.switch(False)
        self._action = None


def _compiler_counts(name: str) -> Mapping[str, int]:
    counts: Mapping[str, int] = getattr(sys.modules.get("torch._dynamo.utils"), "counters", {}).get(name, {})
    return counts


def compiled_graphs() -> int:
    """How many torch.compile has made in this process."""
    return _compiler_counts("stats").get("unique_graphs", 0)


def _has_compiled() -> bool:
    return bool(_compiler_counts("frames") or compiled_graphs())


def apply_pairs(operation: str, pairs: list[tuple[torch.Tensor, torch.Tensor]], **options: float) -> None:
    """Calls `target.copy_(value)` or `target.add_(value, **options)` for each pair."""
    together = getattr(torch, f"_foreach_{operation}", None)  # optional, and much faster for small tensors
    if together is None:
        for target, value in pairs:
            getattr(target, operation)(value, **options)
        return
    by_types = defaultdict(list)  # its fast CUDA kernel takes tensors of one type
    for target, value in pairs:
        by_types[target.dtype, value.dtype].append((target, value))
    for alike in by_types.values():
        together([target for target, _ in alike], [value for _, value in alike], **options)


def intercept_scheduler_steps(handle: Callable[[Any, Callable[[], Any], bool], Any]) -> None:
    """Replaces `step` of every scheduler. `handle` gets the scheduler, the call, and whether that has arguments."""
    def intercepted(step: Callable[..., Any]) -> Callable[..., Any]:
        return functools.wraps(step)(never_compiled(lambda scheduler, *args, **kwargs: handle(
            scheduler, lambda: step(scheduler, *args, **kwargs), bool(args or kwargs))))

    _patch_schedulers("step", intercepted)


def before_new_schedulers(action: Callable[[Any, list[Any]], None]) -> None:
    """Calls `action(scheduler, arguments)` before each of a scheduler's constructors, until the job ends."""
    def watched(construct: Callable[..., None]) -> Callable[..., None]:
        @functools.wraps(construct)
        def call(scheduler: Any, /, *args: Any, **kwargs: Any) -> None:
            action(scheduler, [*args, *kwargs.values()])
            construct(scheduler, *args, **kwargs)

        return call

    _patch_schedulers("__init__", watched)


def _patch_schedulers(method: str, wrap: Callable[[Any], Any]) -> None:
    kinds = [torch.optim.lr_scheduler.LRScheduler]
    for kind in kinds:
        kinds += (each for each in kind.__subclasses__() if each not in kinds)
        if method in vars(kind):
            patch(kind, method, wrap(getattr(kind, method)))


def before_loads(action: Callable[[torch.nn.Module], None]) -> None:
    """Calls `action(module)` before each call of a module's `load_state_dict`, until the job ends."""
    load = torch.nn.Module.load_state_dict

    @functools.wraps(load)
    def call(module: torch.nn.Module, *args: Any, **kwargs: Any) -> Any:
        action(module)
        return load(module, *args, **kwargs)

    patch(torch.nn.Module, "load_state_dict", call)


def before_copies(models: list[torch.nn.Module], action: Callable[[], None]) -> None:
    """Calls it before `copy.deepcopy` copies one of their parameters, until the job ends."""
    own = {id(each) for model in models for each in model.parameters()}
    make_copy: Callable[..., Any] = torch.nn.Parameter.__deepcopy__

    def call(parameter: torch.nn.Parameter, memo: dict[int, Any]) -> Any:
        if id(parameter) in own:
            action()
        return make_copy(parameter, memo)

    patch(torch.nn.Parameter, "__deepcopy__", call)


def wait_for_gloo() -> None:
    """For `atexit`: gloo aborts the process if it frees the tensors of the last collective while Python shuts down.

    The script would fail after it has ended, and in a job another worker would repeat that end.
    `destroy_process_group` does not wait for gloo's threads, which have no name in older versions, so this waits until
    no other thread is runnable, for at most 5 seconds.
    """
    deadline = time.monotonic() + 5
    while time.monotonic() < deadline:
        time.sleep(0.01)
        with contextlib.suppress(OSError):  # a thread has ended
            if sum(b") R " in each.read_bytes() for each in pathlib.Path("/proc/self/task").glob("*/stat")) <= 1:
                return
