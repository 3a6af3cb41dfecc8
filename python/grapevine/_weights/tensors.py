"""The tensors of the script's models: which of them workers average, and which can be saved."""
from __future__ import annotations

import fnmatch
from collections.abc import Iterator, Sequence
from typing import NamedTuple

import torch

from .._compat import shards
from .._compat.torch import buffers_that_ddp_ignores, is_persistent, keeps_statistics, own_tensors, plain_name
from .._types import Unsupported

# As safetensors names them.
TYPES = {
    torch.float64: "F64", torch.float32: "F32", torch.float16: "F16", torch.bfloat16: "BF16", torch.int64: "I64",
    torch.int32: "I32", torch.int16: "I16", torch.int8: "I8", torch.uint8: "U8", torch.bool: "BOOL",
    torch.complex64: "C64", torch.uint64: "U64", torch.uint32: "U32", torch.uint16: "U16",
    torch.float8_e4m3fn: "F8_E4M3", torch.float8_e5m2: "F8_E5M2", torch.float8_e4m3fnuz: "F8_E4M3FNUZ",
    torch.float8_e5m2fnuz: "F8_E5M2FNUZ", torch.float8_e8m0fnu: "F8_E8M0",
}


def as_real(tensor: torch.Tensor) -> torch.Tensor:
    """In the same memory. A complex tensor gets a last dimension of 2."""
    return torch.view_as_real(tensor) if tensor.is_complex() else tensor


def can_average(tensor: torch.Tensor) -> bool:
    return (tensor.layout == torch.strided and (tensor.is_floating_point() or tensor.is_complex())
            and tensor.element_size() > 1)


class Slot:
    """Finds an averaged tensor by its module and name, since the script may replace the tensor object.

    A buffer that is removed or changes its shape is no longer averaged. A spare tensor then has its place, because the
    layout of the shared buffer is the same throughout a job.
    """

    def __init__(self, name: str, module: torch.nn.Module, key: str, trained: bool) -> None:
        self.name, self.module, self.key, self.trained = name, module, key, trained
        first = own_tensors(module, trained)[key]
        assert first is not None
        self.shape = as_real(first).shape
        self._own_shape, self._type, self._device = first.shape, first.dtype, first.device
        self._parameter = first if trained else None
        self._spare: torch.Tensor | None = None
        self._is_local = False

    def keep_local(self) -> None:
        """For a buffer: it is never averaged."""
        self._spare, self._is_local = self.full().detach().clone(), True

    @property
    def is_averaged(self) -> bool:
        return self.full() is not self._spare

    def full(self) -> torch.Tensor:
        """As the model has it: perhaps sharded."""
        found = own_tensors(self.module, self.trained).get(self.key)
        if self._parameter is not None:
            return self._renamed(self._parameter) if found is None else found
        if found is not None and found.shape == self._own_shape and not self._is_local:
            return found
        if self._spare is None:
            self._spare = torch.zeros(self._own_shape, dtype=self._type, device=self._device)
        return self._spare

    def _renamed(self, parameter: torch.Tensor) -> torch.Tensor:
        """torch.nn.utils.prune and parametrize keep the object under another name."""
        if not any(each is parameter for each in self.module.parameters()):
            raise Unsupported(f"{self.name} is no longer a tensor of the model")
        return parameter

    def tensor(self) -> torch.Tensor:
        """This rank's part. It may change between forward and backward, as with optimisers of several models."""
        return as_real(shards.local(self.full()))


def modules(models: list[torch.nn.Module]) -> Iterator[tuple[str, torch.nn.Module]]:
    """Each with what the names of its tensors begin with."""
    for number, model in enumerate(models):
        prefix = f"{number}." if len(models) > 1 else ""
        for path, module in model.named_modules():
            yield prefix + (f"{name}." if (name := plain_name(path)) else ""), module


def _matches(name: str, patterns: Sequence[str]) -> bool:
    return any(name == each or fnmatch.fnmatchcase(name, each) for each in patterns)


class BufferRules(NamedTuple):
    """Patterns of names. Statistics of normalisation are averaged too, and all other buffers follow the chief's."""

    local: Sequence[str] = ()
    averaged: Sequence[str] = ()

    def averages(self, name: str, module: torch.nn.Module, key: str) -> bool:
        return keeps_statistics(module) or key in ("running_mean", "running_var") or _matches(name, self.averaged)

    def check(self, models: list[torch.nn.Module]) -> None:
        names = [prefix + key for prefix, module in modules(models) for key in own_tensors(module, False)]
        for option, patterns in (("local_buffers (script.localBuffers)", self.local),
                                 ("script.averagedBuffers", self.averaged)):
            for pattern in patterns:
                if not any(_matches(name, [pattern]) for name in names):
                    raise ValueError(f"{option}: {pattern!r} matches no buffer of the model, which has "
                                     f"{some_of(names) or 'none'}")


NO_RULES = BufferRules()


def _ignored_by_ddp(models: list[torch.nn.Module]) -> set[str]:
    return {prefix + name for prefix, module in modules(models) for name in buffers_that_ddp_ignores(module)}


def following_buffers(models: list[torch.nn.Module], rules: BufferRules) -> Iterator[tuple[str, torch.Tensor]]:
    of_ddp = _ignored_by_ddp(models)
    for prefix, module in modules(models):
        for key, each in own_tensors(module, parameters=False).items():
            if (each is not None and is_persistent(module, key) and shards.is_plain(each) and each.numel()
                    and as_real(each).dtype in TYPES and (name := prefix + key) not in of_ddp
                    and not (_matches(name, rules.local) or rules.averages(name, module, key))):
                yield name, as_real(each)


def some_of(names: Sequence[str]) -> str:
    """For a message."""
    return ", ".join(names[:3]) + (f" and {len(names) - 3} more" if len(names) > 3 else "")


def slots(models: list[torch.nn.Module], frozen: bool = False, buffers: BufferRules = NO_RULES) -> Iterator[Slot]:
    """Trained parameters first, then floating-point buffers: the shared buffer's order.

    `frozen`: only frozen parameters. Buffers that follow the chief's have a place too, as in stored checkpoints.
    """
    of_ddp = _ignored_by_ddp(models)
    for trained in (True,) if frozen else (True, False):
        seen: set[int] = set()
        for prefix, module in modules(models):
            for key, tensor in own_tensors(module, trained).items():
                name = prefix + key
                if tensor is None or id(tensor) in seen or not can_average(tensor) or not tensor.numel():
                    continue
                if trained and tensor.requires_grad == frozen:
                    continue
                # Skips masks and tables, which are the same in all workers.
                if not trained and not (is_persistent(module, key) and shards.local(tensor).isfinite().all()):
                    continue
                seen.add(id(tensor))
                if not trained and _matches(name, buffers.local):
                    continue
                slot = Slot(name, module, key, trained)
                if not trained and (name in of_ddp or not buffers.averages(name, module, key)):
                    slot.keep_local()
                yield slot


def model_tensors(models: list[torch.nn.Module]) -> Iterator[tuple[str, torch.Tensor]]:
    """The tensors in `state_dict`, under the names that `slots` uses; without sparse ones, which cannot be saved."""
    for number, model in enumerate(models):
        prefix = f"{number}." if len(models) > 1 else ""
        for name, value in model.state_dict().items():
            if isinstance(value, torch.Tensor) and value.layout == torch.strided:
                if (tensor := value if value.dtype in TYPES else as_real(value)).dtype not in TYPES:
                    raise Unsupported(f"a checkpoint cannot hold {prefix + name}, which has the type {value.dtype}; "
                                      "keep it in another type, such as uint8, or outside of the model's state_dict")
                yield prefix + plain_name(name), tensor
