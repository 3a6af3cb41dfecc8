"""Tensors in a mapped file, which are read and written so that only a few megabytes of the file are resident."""
from __future__ import annotations

import math
import mmap

import torch

_PIECE_BYTES = 8 << 20
_FAULT_BLOCK_BYTES = 2 << 20  # a page fault may map other pages too, up to this distance


def tensor_in(data: mmap.mmap, offset: int, dtype: torch.dtype, shape: list[int]) -> torch.Tensor:
    if not (count := math.prod(shape)):
        return torch.empty(shape, dtype=dtype)
    tensor = torch.frombuffer(data, dtype=dtype, offset=offset, count=count).view(shape)
    vars(tensor.untyped_storage())["mapped_at"] = data, offset  # where its views find it too
    return tensor


def _place(tensor: torch.Tensor) -> tuple[mmap.mmap, int] | None:
    return getattr(tensor.untyped_storage(), "mapped_at", None)


def copy(target: torch.Tensor, source: torch.Tensor) -> torch.Tensor:
    """As `target.copy_(source)`. Either may be from `tensor_in`, or a slice of such a tensor."""
    if target.shape != source.shape or any(type(each) is not torch.Tensor or each.layout != torch.strided
                                           for each in (target, source)):
        return target.copy_(source)
    in_file = source if _place(source) else target
    if (place := _place(in_file)) is None or not in_file.numel():
        return target.copy_(source)
    last = sum((size - 1) * stride for size, stride in zip(in_file.shape, in_file.stride(), strict=True))
    if (extent := (last + 1) * in_file.element_size()) > _PIECE_BYTES:
        dimension = next(each for each, size in enumerate(in_file.shape) if size > 1)
        for halves in zip(target.chunk(2, dimension), source.chunk(2, dimension), strict=True):
            copy(*halves)
        return target
    target.copy_(source)
    data, offset = place
    begin = offset + int(in_file.storage_offset()) * in_file.element_size()
    first = max(0, begin - _FAULT_BLOCK_BYTES) // mmap.PAGESIZE * mmap.PAGESIZE
    data.madvise(mmap.MADV_DONTNEED, first, begin + extent + _FAULT_BLOCK_BYTES - first)
    return target


def copy_to(device: torch.device, source: torch.Tensor) -> torch.Tensor:
    """As `source.to(device, copy=True)`."""
    if source.layout != torch.strided or _place(source) is None:
        return source.to(device, copy=True)
    return copy(torch.empty_like(source, device=device), source)
