"""Digests of the tensors that workers do not average, by which a state transfer or a checkpoint can leave them out.

The digests detect accidental differences, such as another seed or another revision of a model. They are not
cryptographic: the workers of a job trust each other.
"""
from __future__ import annotations

import hashlib
import json
from collections.abc import Container, Sequence

import torch

from .._compat import shards
from .._sidecar.group import Group
from .tensors import TYPES

_LEAST_BYTES = 1 << 10  # smaller tensors are always copied
_BLOCK = 1 << 20  # elements that are converted to int64 at a time
_COLUMNS = 1021  # odd, so that a row's sum changes even if the top bit of each of its words does
_INTEGERS = {1: torch.uint8, 2: torch.int16, 4: torch.int32, 8: torch.int64}
_MULTIPLIERS = (0x2545F4914F6CDD1D, 0x5851F42D4C957F2D, 0x369DEA0F31A53F85)  # odd


def address(tensor: torch.Tensor) -> tuple[int, torch.Size]:
    """The same for tied weights."""
    return shards.local(tensor).data_ptr(), tensor.shape


def _is_plain(tensor: torch.Tensor) -> bool:
    return shards.is_plain(tensor) and tensor.dtype in TYPES


def checksum(tensor: torch.Tensor) -> int:
    """Of this rank's part, at the speed of its memory: the sums of its rows and columns as a matrix of 64-bit words.

    PyTorch's version counter would not do, since it misses writes through `.data`, as most moving averages make them.
    """
    data = (own := shards.local(tensor).contiguous()).as_strided([own.numel()], [1]).view(torch.uint8)
    if data.storage_offset() % 8 or data.data_ptr() % 8:
        data = data.clone()
    end = len(data) - len(data) % (8 * _COLUMNS)
    matrix = data[:end].view(torch.int64).view(-1, _COLUMNS)
    return hash(tuple(torch.cat([matrix.sum(0), matrix.sum(1), data[end:].long()]).tolist()))


def _factors(dimension: int, first: int, count: int, device: torch.device) -> torch.Tensor:
    """A pseudo-random odd number for each of these indices."""
    values = torch.arange(first, first + count, device=device) + ((dimension + 1) << 48)
    for multiplier in _MULTIPLIERS:
        values = values * multiplier
        values = values ^ (values >> 29)
    return values | 1


def _weighted_sum(block: torch.Tensor, offsets: Sequence[int]) -> torch.Tensor:
    """Modulo 2**64. `block` begins at these indices of its tensor."""
    if block.numel() > _BLOCK:
        dimension = max(range(block.dim()), key=block.size)
        lower, upper = block.chunk(2, dimension)
        later = [first + lower.size(dimension) * (each == dimension) for each, first in enumerate(offsets)]
        return _weighted_sum(lower, offsets) + _weighted_sum(upper, later)
    values = block.to(torch.int64, copy=True)
    if block.dtype == torch.int64:  # differences in the top bits alone would often cancel out
        values = values ^ ((values >> 32) & 0xFFFFFFFF)
    for dimension in reversed(range(block.dim())):
        values = values.mul_(_factors(dimension, offsets[dimension], block.size(dimension), block.device)).sum(-1)
    return values


def _sum_of_part(tensor: torch.Tensor) -> tuple[int, int]:
    """The index of this rank's first element, and a sum whose total over all parts does not depend on the sharding.

    It is that of each element's bits, times a factor for its place in the full tensor.
    """
    part = shards.local(tensor)
    if not part.numel():
        return -1, 0
    full = torch.empty(tensor.shape, device="meta")
    first = int(shards.part_of(full, tensor).storage_offset())
    offsets = [first // stride % size for stride, size in zip(full.stride(), full.shape, strict=True)]
    return first, int(_weighted_sum(part.view(_INTEGERS[part.element_size()]), offsets))


def _hash(value: object) -> bytes:
    return hashlib.sha256(json.dumps(value).encode()).digest()[:8]


class FrozenTensors:
    """A tensor counts as frozen until the script changes it. All ranks call each method, and have the same digests."""

    def __init__(self, group: Group) -> None:
        self._group = group
        self.digests: dict[str, int] = {}  # by name
        self._parts: dict[str, tuple[int, tuple[int, int]]] = {}  # `checksum` and `_sum_of_part`

    def find(self, tensors: dict[str, torch.Tensor], averaged: Container[str]) -> None:
        plain = {name: each for name, each in tensors.items() if _is_plain(each)}
        taken = {address(each) for name, each in plain.items() if name in averaged}
        text = json.dumps([name for name, each in plain.items() if address(each) not in taken
                           and each.numel() * each.element_size() >= _LEAST_BYTES]).encode()
        memory = self._group.share(len(text), text)  # rank 0 chooses for all
        memory.close()
        self.digests = dict.fromkeys(json.loads(memory.map[:]), 0)
        self.update(tensors, loaded=self.digests)

    def update(self, tensors: dict[str, torch.Tensor], loaded: Container[str] = ()) -> bool:
        """Drops the tensors that have changed, but renews the digests of those just `loaded`. True if any differs."""
        before = self.digests
        if not before:
            return False
        written = {address(each) for name, each in tensors.items() if name in loaded and _is_plain(each)}
        rows = self._gather([self._describe_part(name, tensors.get(name), written) for name in before])
        self.digests = {}
        for name, ranks in zip(before, rows, strict=True):
            sums = {first: value for _, first, value in ranks}
            if not all(is_frozen and sums[first] == value for is_frozen, first, value in ranks):
                continue  # also if ranks that should have the same part do not
            described = [name, TYPES[tensors[name].dtype], list(tensors[name].shape), sum(sums.values()) % 2**64]
            self.digests[name] = int.from_bytes(_hash(described), "little")
        return self.digests != before

    def file_name(self) -> str:
        """The same for all workers that have the same frozen tensors."""
        return _hash(sorted(self.digests.values())).hex()

    def _describe_part(self, name: str, tensor: torch.Tensor | None,
                       written: Container[object]) -> tuple[bool, int, int]:
        """Whether it is still frozen, and `_sum_of_part`."""
        if tensor is None or not _is_plain(tensor):
            return False, 0, 0
        now = hash((checksum(tensor), tensor.dtype, tensor.shape))
        if name not in self._parts or now != self._parts[name][0]:
            if address(tensor) not in written:
                return False, 0, 0
            self._parts[name] = now, _sum_of_part(tensor)
        return True, *self._parts[name][1]

    def _gather(self, own: list[tuple[bool, int, int]]) -> list[list[list[int]]]:
        """By tensor, then by rank. Through memory, since it may be too long for a message."""
        ranks = self._group.ranks
        memory = self._group.share(len(own) * ranks.size * 3 * 8)
        memory.close()
        table = torch.frombuffer(memory.map, dtype=torch.int64).view(len(own), ranks.size, 3)
        table[:, ranks.rank] = torch.tensor(own, dtype=torch.int64, device="cpu")
        self._group.meet()
        return table.tolist()
