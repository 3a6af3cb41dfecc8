"""Python's objects as JSON and tensors, from which they come back equal and with their types.

Nothing is pickled, since a peer or a file must not be able to run code here. A class is only looked up among the
modules that the script has imported, and only if it is an enum, a named tuple or a dataclass that has no method of its
own which reading, copying or deleting an object would run.
"""
from __future__ import annotations

import argparse
import base64
import collections
import contextlib
import dataclasses
import datetime
import decimal
import enum
import fractions
import functools
import inspect
import json
import pathlib
import re
import sys
import types
import uuid
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

import torch

from .tensors import TYPES, as_real

OnUnknown = Callable[[str, Any], None]  # gets the name of a value that cannot come back equal, and the value

_PLAIN = (type(None), bool, int, float, str)
_MOST_TEXT = 1 << 20  # characters of one object in a file's header, which readers of safetensors limit
_NUMPY_TYPE = r"[<>|][biufcmMSU][1-9]\d*(\[\w+\])?"  # those without pointers and fields
_FACTORIES = {each.__name__: each for each in (bool, int, float, str, list, tuple, set, dict, deque, Counter)}
_IMPLICIT_METHODS = ("__call__", "__del__", "__new__", "__deepcopy__", "__reduce__", "__reduce_ex__", "__getstate__",
                     "__setstate__", "__getnewargs__", "__getnewargs_ex__", "__getattr__", "__getattribute__",
                     "__setattr__", "__hash__", "__eq__", "__iter__")
_GENERATED_IN = ("<string>", collections.__file__, dataclasses.__file__)  # the methods of named tuples and dataclasses


class _Kind(NamedTuple):
    """How the objects of a type are taken apart, and made from those parts."""

    type: type
    parts: Callable[[Any], Any]
    make: Callable[[Any], Any]


def _base64(data: bytes) -> str:
    return base64.b64encode(data).decode()


def _dtype(name: str) -> torch.dtype:
    if not isinstance(found := vars(torch)[name], torch.dtype):
        raise ValueError(f"{name} is no type of a tensor")
    return found


def _are_data(kind: type, names: Iterable[Any]) -> bool:
    """Whether attributes of these names neither replace a special method nor run a property."""
    found = {name: inspect.getattr_static(kind, name, None) for name in names}
    return all(not name.startswith("__") and (inspect.ismemberdescriptor(each) or not inspect.isdatadescriptor(each))
               for name, each in found.items())


def _with_attributes(made: Any, attributes: dict[str, Any]) -> Any:
    if not _are_data(type(made), attributes):
        raise ValueError(f"a {type(made).__name__} cannot have the attributes {list(attributes)}")
    for name, value in attributes.items():
        object.__setattr__(made, name, value)
    return made


# Checkpoints have these names.
_KINDS = {
    "tuple": _Kind(tuple, list, tuple),
    "set": _Kind(set, lambda each: sorted(each, key=repr), set),
    "frozenset": _Kind(frozenset, lambda each: sorted(each, key=repr), frozenset),
    "deque": _Kind(deque, lambda each: [list(each), each.maxlen], lambda parts: deque(*parts)),
    "range": _Kind(range, lambda each: [each.start, each.stop, each.step], lambda parts: range(*parts)),
    "bytes": _Kind(bytes, _base64, base64.b64decode),
    "bytearray": _Kind(bytearray, _base64, lambda text: bytearray(base64.b64decode(text))),
    "complex_number": _Kind(complex, repr, complex),
    "decimal": _Kind(decimal.Decimal, str, decimal.Decimal),
    "fraction": _Kind(fractions.Fraction, lambda each: each.as_integer_ratio(),
                      lambda parts: fractions.Fraction(*parts)),
    "path": _Kind(pathlib.PosixPath, str, pathlib.PosixPath),
    "pure_path": _Kind(pathlib.PurePosixPath, str, pathlib.PurePosixPath),
    "uuid": _Kind(uuid.UUID, str, uuid.UUID),
    "datetime": _Kind(datetime.datetime, datetime.datetime.isoformat, datetime.datetime.fromisoformat),
    "date": _Kind(datetime.date, datetime.date.isoformat, datetime.date.fromisoformat),
    "timedelta": _Kind(datetime.timedelta, lambda each: [each.days, each.seconds, each.microseconds],
                       lambda parts: datetime.timedelta(*parts)),
    "arguments": _Kind(argparse.Namespace, vars, lambda parts: _with_attributes(argparse.Namespace(), parts)),
    "namespace": _Kind(types.SimpleNamespace, vars, lambda parts: _with_attributes(types.SimpleNamespace(), parts)),
    "size": _Kind(torch.Size, list, torch.Size),
    "device": _Kind(torch.device, str, torch.device),
    "dtype": _Kind(torch.dtype, lambda each: str(each).removeprefix("torch."), _dtype),
}
_NAMES = {kind.type: name for name, kind in _KINDS.items()}


def _has_own(kind: type, methods: Iterable[str]) -> bool:
    found = (vars(base).get(name) for base in kind.__mro__ if base.__module__ not in ("builtins", "enum")
             for name in methods)
    codes = (getattr(getattr(each, "__func__", each), "__code__", None) for each in found if each is not None)
    return any(code is None or code.co_filename not in _GENERATED_IN for code in codes)


def _class_named(module: str, name: str) -> Any:
    """None if there is none, or if its objects could run code. The members of an enum exist already."""
    found = functools.reduce(lambda owner, part: getattr(owner, "__dict__", {}).get(part), name.split("."),
                             sys.modules.get(module))
    if not isinstance(found, type):
        return None
    methods = (("__call__", "_missing_") if issubclass(found, enum.Flag)
               else ("__call__",) if issubclass(found, enum.Enum) else _IMPLICIT_METHODS)
    return None if _has_own(found, methods) else found


def _is_named_tuple(kind: type) -> bool:
    return issubclass(kind, tuple) and hasattr(kind, "_fields")


def _is_dataclass(kind: type) -> bool:
    return dataclasses.is_dataclass(kind) and kind.__new__ is object.__new__


def _instance(module: str, name: str, parts: Any) -> Any:
    """It calls no constructor of the class."""
    kind = _class_named(module, name)
    if kind is not None and issubclass(kind, enum.Enum):
        if not issubclass(kind, enum.Flag) and parts not in [each.value for each in kind]:  # it would call _missing_
            raise ValueError(f"{module}.{name} has no member with the value {parts!r}")
        return kind(parts)
    if kind is not None and _is_named_tuple(kind):
        return tuple.__new__(kind, parts)
    if kind is None or not _is_dataclass(kind):
        raise ValueError(f"this script has no enum, named tuple or dataclass {module}.{name} that can be copied")
    return _with_attributes(object.__new__(kind), parts)


def _from_numpy(dtype: str, shape: list[int] | None, data: bytes) -> Any:
    """`shape`: None for a scalar."""
    import numpy

    if not re.fullmatch(_NUMPY_TYPE, dtype):
        raise ValueError(f"{dtype} is no type of an array")
    if dtype[1] == "U":  # numpy does not check the characters
        data.decode("utf-32-be" if dtype[0] == ">" else "utf-32-le", "surrogatepass")
    array = numpy.frombuffer(data, dtype)
    return array[0] if shape is None else array.reshape(shape).copy()


class _Packer:
    def __init__(self, tensors: dict[str, torch.Tensor], on_unknown: OnUnknown) -> None:
        self._tensors, self._on_unknown = tensors, on_unknown

    def pack(self, value: Any, name: str) -> Any:
        kind = type(value)
        if kind in _PLAIN:
            return value
        if kind is list:
            return [self.pack(each, f"{name}.{i}") for i, each in enumerate(value)]
        if kind in _NAMES and _are_data(kind, getattr(value, "__dict__", ())):
            return {_NAMES[kind]: self.pack(_KINDS[_NAMES[kind]].parts(value), name)}
        for pack in (self._tensor, self._mapping, self._numpy, self._instance):
            if (tree := pack(value, name)) is not None:
                return tree
        self._on_unknown(name, value)
        base = next((each for each in (dict, list, tuple, int, float, str) if isinstance(value, each)), None)
        return None if base is None else self.pack(base(value), name)

    def add(self, tensor: torch.Tensor, name: str) -> str:
        while name in self._tensors:  # as for the keys 1 and "1"
            name += "'"
        self._tensors[name] = tensor
        return name

    def _tensor(self, value: Any, name: str) -> Any:
        if not isinstance(value, torch.Tensor):
            return None
        if value.is_sparse:
            own = value.detach().coalesce()
            return {"sparse": self.pack([own.indices(), own.values(), list(own.shape)], name)}
        if value.is_complex() and value.dtype not in TYPES:
            return {"complex": self.pack(as_real(value.detach()), name)}
        is_dense = value.dtype in TYPES and value.layout == torch.strided
        return {"tensor": self.add(value.detach(), name)} if is_dense else None

    def _mapping(self, value: Any, name: str) -> Any:
        def pairs() -> list[Any]:
            return [[self.pack(key, name), self.pack(each, f"{name}.{key}")] for key, each in value.items()]

        kind = type(value)
        if kind in (dict, Counter):
            return {kind.__name__.lower(): pairs()}
        if kind is OrderedDict and _are_data(kind, vars(value)):
            return {"ordered": [pairs(), self.pack(vars(value), name)]}
        if kind is defaultdict and value.default_factory in (None, *_FACTORIES.values()):
            return {"defaultdict": [value.default_factory and value.default_factory.__name__, pairs()]}
        return None

    def _numpy(self, value: Any, name: str) -> Any:
        if type(value).__module__ != "numpy" or not hasattr(value, "tobytes"):
            return None
        is_array = type(value).__name__ == "ndarray"
        if is_array and value.shape and value.flags.writeable:
            with contextlib.suppress(TypeError, ValueError):  # PyTorch does not have all types and strides
                if (tensor := torch.from_numpy(value)).dtype in TYPES:
                    return {"array": self.add(tensor, name)}
        if not re.fullmatch(_NUMPY_TYPE, value.dtype.str):
            return None
        return {"numpy": self.pack([value.dtype.str, list(value.shape) if is_array else None, value.tobytes()], name)}

    def _instance(self, value: Any, name: str) -> Any:
        kind = type(value)
        if _class_named(kind.__module__, kind.__qualname__) is not kind:
            return None
        if isinstance(value, enum.Enum):
            parts = value.value
        elif _is_named_tuple(kind):
            parts = list(value)
        elif _is_dataclass(kind):
            fields = (each.name for each in dataclasses.fields(value) if hasattr(value, each.name))
            parts = {**{each: getattr(value, each) for each in fields}, **getattr(value, "__dict__", {})}
            if not _are_data(kind, parts):
                return None
        else:
            return None
        return {"instance": [kind.__module__, kind.__qualname__, self.pack(parts, name)]}


def pack(value: Any, name: str, tensors: dict[str, torch.Tensor], on_unknown: OnUnknown) -> Any:
    """Returns the object as JSON. Its tensors are added to `tensors`, under new names that begin with `name`.

    If `on_unknown` returns, that value becomes its built-in base class, or None.
    """
    return _Packer(tensors, on_unknown).pack(value, name)


def pack_for_header(value: Any, name: str, tensors: dict[str, torch.Tensor], on_unknown: OnUnknown) -> Any:
    """Like `pack`, but a long text becomes a tensor too. The result still names all tensors."""
    packer, others = _Packer(tensors, on_unknown), len(tensors)
    if len(text := json.dumps(tree := packer.pack(value, name))) <= _MOST_TEXT:
        return tree
    packer.add(torch.frombuffer(bytearray(text.encode()), dtype=torch.uint8), f"{name}.json")
    return {"json": [{"tensor": each} for each in list(tensors)[others:]]}


def unpack(tree: Any, tensors: dict[str, torch.Tensor]) -> Any:
    """The reverse of both. Tensors and arrays are not copied."""
    if not isinstance(tree, dict):
        return [unpack(each, tensors) for each in tree] if isinstance(tree, list) else tree
    (kind, content), = tree.items()
    if kind == "tensor":
        return tensors[content]
    if kind == "array":
        return tensors[content].numpy()
    parts = unpack(content, tensors)
    if kind == "json":
        return unpack(json.loads(bytes_of(parts[-1])), tensors)
    return _KINDS[kind].make(parts) if kind in _KINDS else _MAKERS[kind](parts)


_MAKERS: dict[str, Callable[[Any], Any]] = {
    "dict": dict,
    "counter": lambda pairs: Counter(dict(pairs)),
    "ordered": lambda parts: _with_attributes(OrderedDict(parts[0]), parts[1]),  # as the state of a module has
    "defaultdict": lambda parts: defaultdict(parts[0] and _FACTORIES[parts[0]], parts[1]),
    "sparse": lambda parts: torch.sparse_coo_tensor(*parts, check_invariants=True),
    "complex": torch.view_as_complex,
    "numpy": lambda parts: _from_numpy(*parts),
    "instance": lambda parts: _instance(*parts),
}


def bytes_of(tensor: torch.Tensor) -> bytearray:
    """A copy of its elements, in their order."""
    data = bytearray(tensor.numel() * tensor.element_size())
    if data:
        torch.frombuffer(data, dtype=tensor.dtype).view(tensor.shape).copy_(tensor)
    return data
