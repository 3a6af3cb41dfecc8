"""Every use of another library's private names, and every patch of one.

Each module lists the names that it needs, and has a `check` that runs when a job starts.
"""
from __future__ import annotations

import contextlib
import dis
import importlib.util
import inspect
import os
import re
import sys
import types
import weakref
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NamedTuple, NoReturn

from .._types import Unsupported

_ABSENT = object()
_warned: set[str] = set()
_at_end: list[Callable[[], object]] = []
_originals: dict[tuple[int, str], tuple[weakref.ref[Any], Any]] = {}  # by the id of an object and an attribute's name


class Library(NamedTuple):
    """A package, and the oldest and newest minor version that the tests run with."""

    package: str
    oldest: str
    newest: str

    def check(self, names: Iterable[str]) -> None:
        """Raises if a name is missing, and logs an untested version once. Names are like "nn:Module._buffers"."""
        installed, library = importlib.import_module(self.package).__version__, self.package.partition(".")[0]
        tested = self.oldest if self.oldest == self.newest else f"{self.oldest} to {self.newest}"
        if missing := [name.replace(":", ".").lstrip(".") for name in names if not self._has(name)]:
            raise Unsupported(f"{self.package} {installed} has no {', '.join(missing)}, which grapevine needs; install "
                              f"a tested version ({tested}) or upgrade grapevine")
        if not _minor(self.oldest) <= _minor(installed) <= _minor(self.newest) and library not in _warned:
            _warned.add(library)
            print(f"grapevine is tested with {library} {tested}, but {installed} is installed", file=sys.stderr)

    def _has(self, name: str) -> bool:
        module, _, path = name.partition(":")
        *owners, last = path.split(".")
        try:
            owner = importlib.import_module(f".{module}", self.package)
            for each in owners:
                owner = getattr(owner, each)
        except (ImportError, AttributeError):
            return False
        return hasattr(owner, last) or isinstance(owner, type) and _instances_have(owner, last)


def _minor(version: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", version)[:2]]


def _instances_have(kind: type, name: str) -> bool:
    """Whether the class declares the attribute, or one of its methods uses it."""
    members = [inspect.unwrap(each) for base in kind.__mro__ for each in vars(base).values() if callable(each)]
    for base in kind.__mro__:
        with contextlib.suppress(NameError):  # an annotation may have a name that only a type checker imports
            if name in inspect.get_annotations(base):
                return True
    return any(name in each.__code__.co_names for each in members if inspect.isfunction(each))


def parameter_names(function: Callable[..., Any]) -> list[str]:
    """Without a method's `self`. `inspect.signature` would evaluate annotations, which may need a type checker."""
    code = inspect.unwrap(function).__code__
    return list(code.co_varnames[inspect.ismethod(function):code.co_argcount + code.co_kwonlyargcount])


def patch(owner: Any, name: str, value: Any) -> None:
    """Sets an attribute of a module, class or object until `undo_patches`, even if its `__setattr__` refuses that."""
    key = id(owner), name
    original = type(owner) if name == "__class__" else vars(owner).get(name, _ABSENT)
    _originals.setdefault(key, (weakref.ref(owner, lambda _: _originals.pop(key, None)), original))
    force(owner, name, value)


def at_end_of_job(*actions: Callable[[], object]) -> None:
    """`undo_patches` calls them, as to remove hooks."""
    _at_end.extend(actions)


def undo_patches() -> None:
    """Runs when the job ends."""
    while _at_end:
        _at_end.pop()()
    while _originals:
        (_, name), (reference, original) = _originals.popitem()
        if (owner := reference()) is not None and original is not _ABSENT:
            force(owner, name, original)
        else:
            with contextlib.suppress(AttributeError):
                delattr(owner, name)


def force(owner: Any, name: str, value: Any) -> None:
    """Like `patch`, but permanent: for objects that this package has made."""
    if name == "__class__":
        vars(object)[name].__set__(owner, value)  # accelerate's loaders have a property of that name
    else:
        (setattr if isinstance(owner, type) else object.__setattr__)(owner, name, value)


@contextlib.contextmanager
def changed(owner: Any, **values: Any) -> Iterator[None]:
    """Like `patch`, but only within this context."""
    with contextlib.ExitStack() as undo:
        for name, value in values.items():
            undo.callback(force, owner, name, getattr(owner, name))
            force(owner, name, value)
        yield


def before_os_exit(action: Callable[[int], None]) -> None:
    """Makes `os._exit` call `action` with the status first, since it skips `atexit`. This is never undone."""
    exit_at_once = os._exit

    def exit_after_action(status: int) -> NoReturn:
        try:
            action(status)
        finally:
            exit_at_once(status)

    force(os, "_exit", exit_after_action)


def is_asked_by_loop() -> bool:
    """For a generator: whether a `for` statement asks for its next element, perhaps by way of other generators."""
    frame = sys._getframe(1)
    while frame.f_code.co_flags & inspect.CO_GENERATOR and frame.f_back is not None:
        frame = frame.f_back
    code, at = frame.f_code.co_code, frame.f_lasti
    while step := {"CACHE": -2, "EXTENDED_ARG": 2}.get(dis.opname[code[at]]):  # parts of an instruction
        at += step
    return dis.opname[code[at]] == "FOR_ITER"


def subclass(kind: type, **members: Any) -> type:
    """A subclass with the same name, to be used as an object's `__class__`."""
    return type(kind.__name__, (kind,), {"__qualname__": kind.__qualname__, "__module__": kind.__module__, **members})


def after_import(module: str, action: Callable[[], object]) -> Callable[[], None]:
    """Runs the action right after the script has imported the module. Returns a function that cancels it."""
    if module in sys.modules:
        action()
        return lambda: None

    searching = False

    def find_spec(name: str, *_: Any) -> Any:
        """A library may also call it only to ask whether the module exists."""
        nonlocal searching
        if name != module or searching:
            return None
        searching = True
        try:
            spec = importlib.util.find_spec(name)
        finally:
            searching = False
        if spec is not None and spec.loader is not None:
            execute = spec.loader.exec_module

            def exec_module(imported: types.ModuleType) -> None:
                execute(imported)
                if finder in sys.meta_path:
                    cancel()
                    action()

            force(spec.loader, "exec_module", exec_module)
        return spec

    def cancel() -> None:
        if finder in sys.meta_path:
            sys.meta_path.remove(finder)

    finder = types.SimpleNamespace(find_spec=find_spec)
    sys.meta_path.insert(0, finder)
    return cancel
