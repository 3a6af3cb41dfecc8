"""Intercepts the calls by which a script reads and changes files. It imports no other library."""
from __future__ import annotations

import contextlib
import functools
import io
import os
import pkgutil
import sys
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from . import after_import, changed

Save = Callable[[str], Any]  # writes a model to this path


class _Intercepted:
    """Like a built-in function, and unlike others, it does not become a method in a class."""

    def __init__(self, module: str, name: str, handle: Callable[..., Any]) -> None:
        self.original = original = getattr(sys.modules[module], name)
        functools.update_wrapper(self, original, updated=())
        self._module, self._name = module, name
        self._call: Callable[..., Any] = functools.partial(handle, original)
        for functions in (os.supports_dir_fd, os.supports_fd, os.supports_follow_symlinks):
            if original in functions:  # shutil asks that when it is imported
                functions.add(self)

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        return self._call(*args, **kwargs)

    def __reduce__(self) -> str | tuple[Any, ...]:
        """A script may pass it to another process. `datasets` names its caches by the pickle of a function."""
        if getattr(sys.modules.get(self.__module__), self._name, None) is self:
            return str(self._name)  # as for the original
        return pkgutil.resolve_name, (f"{self._module}:{self._name}",)

    def install(self, undo: contextlib.ExitStack, module: str) -> None:
        setattr(sys.modules[module], self._name, self)
        undo.callback(self._remove, module)

    def _remove(self, module: str) -> None:
        """A wrapper that the script has put around it stays."""
        self._call = self.original
        if getattr(sys.modules[module], self._name) is self:
            setattr(sys.modules[module], self._name, self.original)


def intercept(undo: contextlib.ExitStack, module: str, name: str, handle: Callable[..., Any]) -> None:
    """Until `undo` is closed, `handle` gets this function and the arguments of each call."""
    undo.callback(after_import(module, lambda: _Intercepted(module, name, handle).install(undo, module)))


@contextlib.contextmanager
def not_intercepted(functions: Iterable[tuple[str, str]]) -> Iterator[None]:
    """Within, these modules' functions are the original ones. Only then can an earlier reference be pickled."""
    with contextlib.ExitStack() as undo:
        for module, name in functions:
            if isinstance(found := getattr(sys.modules.get(module), name, None), _Intercepted):
                undo.enter_context(changed(sys.modules[module], **{name: found.original}))
        yield


def intercept_open(undo: contextlib.ExitStack, handle: Callable[..., Any]) -> None:
    """Likewise for `open`, which stays one object under all of its names."""
    made: dict[Any, _Intercepted] = {}
    for module in dict.fromkeys(("builtins", "io", io.open.__module__)):
        made.setdefault(sys.modules[module].open, _Intercepted(module, "open", handle)).install(undo, module)


def intercept_saves(undo: contextlib.ExitStack, handle: Callable[[Save, str], Any]) -> None:
    """Likewise whenever PyTorch or safetensors saves to a path. They do not use Python's `open` for that."""
    def on_save(save: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        def save_to(path: str) -> Any:
            return save(args[0], path, *args[2:], **kwargs) if len(args) > 1 else save(*args, **{**kwargs, "f": path})

        path = args[1] if len(args) > 1 else kwargs.get("f")
        return handle(save_to, os.fsdecode(path)) if isinstance(path, (str, os.PathLike)) else save(*args, **kwargs)

    intercept(undo, "torch", "save", on_save)
    # Libraries import safetensors' save_file by its name, so the function that it calls is replaced.
    intercept(undo, "safetensors.torch", "serialize_file", on_save)


def written_at(path: str) -> int | None:
    """None unless it is a file with contents."""
    with contextlib.suppress(OSError):
        return os.stat(path).st_mtime_ns if os.path.isfile(path) and os.path.getsize(path) else None
    return None


def entry(path: Any, folder: int | None = None) -> str:
    """The absolute path of a folder's entry, which may be a symbolic link. `folder`: a call's `dir_fd`."""
    parent, name = os.path.split(os.fsdecode(path).rstrip("/"))
    start = "" if folder is None else f"/proc/self/fd/{folder}"
    return os.path.join(os.path.realpath(os.path.join(start, parent)), name)
