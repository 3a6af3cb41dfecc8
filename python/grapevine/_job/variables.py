"""Digests of the data in a script's variables, for a loop whose batches the job does not see."""

import contextlib
import inspect
import itertools
import sys
import types
import zlib
from collections.abc import Iterator
from typing import Any

import torch

from .._compat.datasets import is_array, some_values

_DEPTH = 5  # of containers and attributes
_MOST_PARTS, _MOST_VISITS = 32, 256  # of one object, and for one variable
_NO_DATA = (type, types.ModuleType, types.FunctionType, torch.nn.Module, torch.optim.Optimizer)


def variable_digests(carry: list[Any]) -> dict[str, int]:
    """By name, for the variables of all callers that hold tensors or arrays. The job copies `carry` to all workers."""
    digests: dict[str, int] = {}
    frame = inspect.currentframe()
    while frame is not None:
        if frame.f_globals.get("__name__", "").partition(".")[0] != "grapevine":
            for name, value in variables_of(frame).items():
                with contextlib.suppress(Exception):  # a variable may be anything
                    parts = itertools.islice(_parts(value, _DEPTH, set(map(id, carry))), _MOST_VISITS)
                    if found := [some_values(each) for each in parts if is_array(each)]:
                        digests.setdefault(name, zlib.crc32(repr(found).encode()))
        frame = frame.f_back
    return digests


def variables_of(frame: types.FrameType) -> dict[str, Any]:
    if sys.version_info >= (3, 13) or not frame.f_code.co_flags & inspect.CO_OPTIMIZED:
        return dict(frame.f_locals)
    # Reading a function's variables updates the dict that `locals()` has returned, which then keeps them in memory.
    if {"locals", "vars", "exec", "eval"} & set(frame.f_code.co_names):
        return {}
    found = dict(snapshot := frame.f_locals)
    snapshot.clear()
    return found


def _parts(value: Any, depth: int, seen: set[int]) -> Iterator[Any]:
    """The value and what it holds, without running any of its code."""
    kind = type(value)
    if id(value) in seen or issubclass(kind, _NO_DATA):
        return
    seen.add(id(value))
    yield value
    if issubclass(kind, dict):
        held: Any = dict.values(value)
    elif kind in (list, tuple):
        held = value
    else:
        held = object.__getattribute__(value, "__dict__").values() if kind.__dictoffset__ else ()
    for each in itertools.islice(held, _MOST_PARTS if depth else 0):
        yield from _parts(each, depth - 1, seen)
