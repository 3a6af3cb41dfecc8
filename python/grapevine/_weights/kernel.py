"""Does what codes.py does in one pass, for floats in host memory. The library is worker/codes/script_kernel.cc."""
from __future__ import annotations

import array
import ctypes
import functools
import warnings
from collections.abc import Iterable

import torch

from .._sidecar.process import beside_program
from .codes import Coder

LIBRARY = "libgrapevine-codes.so"

Segments = list[tuple[torch.Tensor, int]]  # tensors that the kernel `takes`, each with the number of its first code


def takes(tensor: torch.Tensor) -> bool:
    return type(tensor) is torch.Tensor and tensor.dtype is torch.float32 and tensor.is_cpu and tensor.is_contiguous()


class Kernel:
    """Segments must ascend, and together have all or nothing of each block."""

    def __init__(self, file: str) -> None:
        self._library = ctypes.CDLL(file)

    def encode(self, segments: Segments, codes: torch.Tensor, exponents: torch.Tensor) -> None:
        self._library.GrapevineEncode(*_arguments(segments, codes, exponents))

    def add(self, segments: Segments, codes: torch.Tensor, exponents: torch.Tensor) -> None:
        self._library.GrapevineAdd(*_arguments(segments, codes, exponents))


def _arguments(segments: Segments, codes: torch.Tensor, exponents: torch.Tensor) -> Iterable[object]:
    table = array.array("Q", [word for each, first in segments for word in (each.data_ptr(), first, each.numel())])
    return (table.tobytes(), ctypes.c_size_t(len(segments)), ctypes.c_void_p(codes.data_ptr()),
            ctypes.c_void_p(exponents.data_ptr()))


@functools.cache
def load() -> Kernel | None:
    """None if there is no library beside the sidecar's program."""
    if (file := beside_program(LIBRARY)) is None:
        return None
    try:
        return Kernel(str(file))
    except OSError as error:
        warnings.warn(f"exchanges of weights on the CPU take longer, since {error}", stacklevel=2)
        return None


class KernelCoder(Coder):
    """For tensors that the kernel does not take."""

    def __init__(self, elements: int, kernel: Kernel) -> None:
        super().__init__(elements, torch.device("cpu"))
        self._kernel = kernel

    def encode(self, codes: torch.Tensor, exponents: torch.Tensor) -> None:
        self._kernel.encode([(self.values[:len(codes)], 0)], codes, exponents)

    def decode(self, codes: torch.Tensor, exponents: torch.Tensor) -> None:
        self._kernel.add([(self.values[:len(codes)].zero_(), 0)], codes, exponents)
