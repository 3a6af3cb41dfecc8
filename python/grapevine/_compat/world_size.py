"""Intercepts the ways in which code asks for the number of processes. It imports no other library."""
from __future__ import annotations

import contextlib
import functools
import operator
import os
import pathlib
import re
import sys
import sysconfig
import types
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from . import after_import, force

# Their code is never the script's, even if they are not installed, or if one of them has the command.
_FRAMEWORKS = ("accelerate", "datasets", "deepspeed", "grapevine", "lightning", "lightning_fabric", "peft",
               "pytorch_lightning", "torch", "transformers", "trl")
_ATTRIBUTES = {  # by module
    "accelerate.accelerator": ["Accelerator.num_processes"],
    "accelerate.state": ["PartialState.num_processes", "AcceleratorState.num_processes"],
    "transformers.training_args": ["TrainingArguments.world_size"],
    **{name: ["Trainer.world_size", "Trainer.num_devices", "strategies.ParallelStrategy.world_size",
              "strategies.SingleDeviceStrategy.world_size"] for name in ("lightning.pytorch", "pytorch_lightning")}}
_GET_VARIABLE: Any = type(os.environ).__getitem__

Show = Callable[[int], int]  # gets the real number of processes


def variable(name: str) -> str | None:
    """As libraries and child processes get it."""
    with contextlib.suppress(KeyError):
        return str(_GET_VARIABLE(os.environ, name))
    return None


def intercept_world_size(show: Show, shows_group: Callable[[], bool]) -> None:
    """From now on the script's own code gets its number of processes from `show`. This is never undone.

    A script that has got a larger number also finds the variables of a rank. `shows_group`: whether the script is told
    that there is a process group if there is none. It can then ask for its size and rank.
    """
    _intercept_environment(show)
    for module, paths in _ATTRIBUTES.items():
        for path in paths:
            after_import(module, functools.partial(_replace, module, path, _property, show))
    after_import("transformers.trainer", functools.partial(
        _replace, "transformers.trainer", "Trainer.get_total_train_batch_size", _total_batch, show))
    after_import("torch.distributed", functools.partial(_intercept_group, show, shows_group))


def _replace(module: str, path: str, make: Callable[..., Any], show: Show) -> None:
    *owners, name = path.split(".")
    with contextlib.suppress(AttributeError):  # this version or build of the library has none
        owner = functools.reduce(getattr, owners, sys.modules[module])
        force(owner, name, make(owner, name, show))


def _property(owner: type, name: str, show: Show) -> property:
    own = vars(owner).get(name)

    def get(self: Any) -> Any:
        if own is None and name not in vars(self):
            raise AttributeError(name)
        value = vars(self)[name] if own is None else own.fget(self)
        return show(value) if _script_asks() else value

    return property(get, lambda self, value: operator.setitem(vars(self), name, value) if own is None
                    else own.__set__(self, value))


def _intercept_group(show: Show, shows_group: Callable[[], bool]) -> None:
    module = sys.modules["torch.distributed"]
    if not module.is_available():
        return
    exists, size_of, rank_in = module.is_initialized, module.get_world_size, module.get_rank

    def is_initialized() -> bool:
        return bool(exists() or _script_asks() and shows_group())

    def get_world_size(group: Any = None) -> Any:
        if group not in (None, module.group.WORLD) or not _script_asks():
            return size_of(group)
        return show(size_of()) if exists() else size if (size := show(1)) > 1 else size_of()

    def get_rank(group: Any = None) -> Any:
        return 0 if not exists() and _script_asks() and show(1) > 1 else rank_in(group)

    for each in (is_initialized, get_world_size, get_rank):
        force(module, each.__name__, each)


def _total_batch(owner: type, name: str, show: Show) -> Callable[..., int]:
    own = getattr(owner, name)

    @functools.wraps(own)
    def get(self: Any, args: Any) -> Any:
        return own(self, args) * (show(args.world_size) // args.world_size if _script_asks() else 1)

    return get


class _Listed(str):
    """A key that comes from iterating over the environment. A copy of that, as for a child, has the real values."""


def _intercept_environment(show: Show) -> None:
    kind: Any = type(os.environ)
    names, iterate = ("WORLD_SIZE", "RANK", "LOCAL_RANK"), kind.__iter__
    is_larger = False

    def get(self: Any, key: Any) -> Any:
        nonlocal is_larger
        if type(key) is str and key in names and _script_asks():
            if key == "WORLD_SIZE" and (size := show(ranks := int(variable(key) or 1))) > ranks:
                is_larger = True
                return str(size)
            if is_larger and key != "WORLD_SIZE":
                return variable(key) or variable("LOCAL_RANK") or "0"
        return _GET_VARIABLE(self, key)

    def keys(self: Any) -> Iterator[Any]:
        return (_Listed(key) if isinstance(key, str) and key in names else key for key in iterate(self))

    force(kind, "__getitem__", get)
    force(kind, "__iter__", keys)


def _script_asks() -> bool:
    """For a function that replaces a library's: whether the script has called it, perhaps through `os.getenv`."""
    if (compiler := sys.modules.get("torch.compiler")) is not None and compiler.is_dynamo_compiling():
        return False
    frame: types.FrameType | None = sys._getframe(2)
    while frame is not None and (frame.f_globals.get("__name__"), frame.f_code.co_name) in (
            ("os", "getenv"), ("collections.abc", "get"), ("collections.abc", "__contains__")):
        frame = frame.f_back
    return frame is not None and _is_of_script(frame.f_globals)


def script_files() -> list[str]:
    """Of the modules that have been imported so far."""
    found = (object.__getattribute__(each, "__dict__") for each in list(sys.modules.values())
             if issubclass(type(each), types.ModuleType))  # lazy modules import at any other access
    return [each["__file__"] for each in found if isinstance(each.get("__file__"), str) and _is_of_script(each)]


def _is_of_script(module: Mapping[str, Any]) -> bool:
    """The script is all code that is not installed, and the installed package whose command runs."""
    package = str(getattr(module.get("__spec__"), "name", None) or module.get("__name__")).partition(".")[0]
    file = module.get("__file__") or ""
    if package in _FRAMEWORKS or file.startswith(_standard_library()) and not _installed_package(file):
        return False
    if not file:
        return package == "__main__"
    return _installed_package(file) in ("", _package_of_command(getattr(sys.modules["__main__"], "__file__", "")))


@functools.cache
def _standard_library() -> str:
    return os.path.join(os.path.dirname(os.__file__), "")


def _installed_package(file: str) -> str:
    return found[1] if (found := re.search(r".*/(?:site|dist)-packages/([^/.]+)", file)) else ""


@functools.cache
def _package_of_command(main: str) -> str:
    if os.path.dirname(main) == sysconfig.get_path("scripts"):  # an installer has written it
        with contextlib.suppress(OSError, ValueError):
            return next(iter(re.findall(r"^from (\w+)", pathlib.Path(main).read_text(), re.MULTILINE)), "")
    return _installed_package(main)
