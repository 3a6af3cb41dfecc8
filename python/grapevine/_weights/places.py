"""Where the tensors of one device are in the shared buffer."""
from __future__ import annotations

import bisect
import itertools
import math
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

import torch

from .codes import BLOCK, BLOCK_BYTES

Ranges = Sequence[Sequence[int]] | None  # of the shared buffer: the first element and the end of each; None: all of it
Spans = list[tuple[int, int]]  # likewise, but they count only the elements of one `Places`
Tensors = Sequence[torch.Tensor] | Mapping[int, torch.Tensor]
_Index = tuple[slice, ...]


class Form(NamedTuple):
    """Views of the shared buffer in rounded form. The floats before `coded` share their memory with the codes."""

    floats: torch.Tensor
    codes: torch.Tensor
    exponents: torch.Tensor

    @classmethod
    def of(cls, floats: torch.Tensor, coded: int) -> Form:
        return cls(floats, floats.view(torch.int16)[:coded], floats.view(torch.uint8)[2 * coded:][:coded // BLOCK])

    @property
    def coded(self) -> int:
        return len(self.codes)

    @property
    def unused(self) -> tuple[int, int]:
        """The range of floats whose memory the sidecar frees. Only copies of floats may touch it."""
        return (self.codes.nbytes + self.exponents.nbytes + 3) // 4, self.coded


class Part(NamedTuple):
    """What this rank has of one tensor, or a slice of that."""

    number: int  # of the tensor, in the lists that a stage is given
    host: torch.Tensor  # its place among the floats of the shared buffer
    written: bool  # by this rank
    within: _Index = ()

    def of(self, tensors: Tensors) -> torch.Tensor:
        return tensors[self.number][self.within] if self.within else tensors[self.number]


class Selection(NamedTuple):
    """The elements that are moved as codes, and as floats."""

    codes: Spans
    floats: Spans

    @property
    def nbytes(self) -> int:
        return length(self.codes) // BLOCK * BLOCK_BYTES + 4 * length(self.floats)


def length(spans: Spans) -> int:
    return sum(end - first for first, end in spans)


def split(spans: Spans, most: int) -> list[Spans]:
    """Into groups of so many elements, and a last one with the rest."""
    groups: list[Spans] = []
    free = 0
    for first, end in spans:
        while first < end:
            if not free:
                groups.append([])
                free = most
            size = min(free, end - first)
            groups[-1].append((first, first + size))
            first, free = first + size, free - size
    return groups


def views(flat: torch.Tensor, shapes: list[torch.Size]) -> list[torch.Tensor]:
    """Consecutive views of these shapes, from the beginning of `flat`."""
    sizes = [shape.numel() for shape in shapes]
    return [part.view(shape) for part, shape in zip(flat[:sum(sizes)].split(sizes), shapes, strict=True)]


def _between(shape: Sequence[int], first: int, end: int) -> Iterator[_Index]:
    """The slices of a tensor that have this range of its elements. The range may exceed the tensor."""
    size = math.prod(shape)
    if first <= 0 and end >= size:
        yield ()
    elif first < size and end > 0:
        row_size = size // shape[0]
        low, high = max(0, -(-first // row_size)), min(shape[0], end // row_size)
        for row in sorted({low - 1, low, high}):
            if row == low < high:  # whole rows
                yield (slice(low, high),)
            elif 0 <= row < shape[0]:
                for rest in _between(shape[1:], first - row * row_size, end - row * row_size):
                    yield (slice(row, row + 1), *rest)


class _Series:
    """Tensors whose elements are numbered one after the other."""

    def __init__(self, tensors: list[torch.Tensor]) -> None:
        self._shapes = [each.shape for each in tensors]
        self.starts = [0, *itertools.accumulate(each.numel() for each in tensors)]

    def slices(self, spans: Spans) -> Iterator[tuple[int, _Index]]:
        for first, end in spans:
            for at in range(bisect.bisect(self.starts, first) - 1, bisect.bisect_left(self.starts, end)):
                if first <= self.starts[at] and self.starts[at + 1] <= end:
                    yield at, ()
                else:
                    yield from ((at, index) for index in
                                _between(self._shapes[at], first - self.starts[at], end - self.starts[at]))


def _runs(hosts: list[torch.Tensor]) -> list[torch.Tensor]:
    """The same elements in few views. The last dimension of each is as long as memory is contiguous."""
    runs: list[torch.Tensor] = []
    for host in hosts:
        outer = next(dim for dim in range(host.dim() + 1) if host[dim * (0,)].is_contiguous())
        run = host.view(*host.shape[:outer], -1)
        if runs and run.dim() == runs[-1].dim() == 1 and runs[-1].data_ptr() + runs[-1].nbytes == run.data_ptr():
            runs[-1] = runs[-1].as_strided((len(runs[-1]) + len(run),), (1,))
        else:
            runs.append(run)
    return runs


def _like(run: torch.Tensor, flat: torch.Tensor, unit: int) -> torch.Tensor:
    """The entries of `flat` for a run, if it has one for so many floats."""
    return flat.as_strided((*run.shape[:-1], run.shape[-1] // unit), (*(each // unit for each in run.stride()[:-1]), 1),
                           flat.storage_offset() + run.storage_offset() // unit)


class Places:
    """Numbers the elements of some parts without gaps, in the order of the shared buffer."""

    def __init__(self, parts: list[Part], form: Form) -> None:
        self._form, self._parts, self._runs = form, parts, _runs([part.host for part in parts])
        self._of_parts, self._of_runs = _Series([part.host for part in parts]), _Series(self._runs)
        self._offsets = [int(run.storage_offset()) for run in self._runs]
        self._whole = {rounded: self.select([(0, len(form.floats))], rounded) for rounded in (False, True)}

    def has_whole_blocks(self) -> bool:
        """Whether the parts have all or nothing of each block of codes."""
        coded = self._form.coded

        def edges(run: torch.Tensor, offset: int) -> Sequence[int]:
            return [min(offset + len(run), coded)] if run.dim() == 1 else [run.shape[-1], *run.stride()[:-1]]

        return all(edge % BLOCK == 0 for run, offset in zip(self._runs, self._offsets, strict=True) if offset < coded
                   for edge in (offset, *edges(run, offset)))

    def select(self, ranges: Ranges, rounded: bool) -> Selection:
        """No span crosses an end of `Form.unused`: CUDA refuses a copy of memory that is only partly pinned."""
        if ranges is None:
            return self._whole[rounded]

        def spans(*edges: int) -> Spans:
            cut = ((self._before(max(first, low)), self._before(min(end, high)))
                   for low, high in itertools.pairwise(edges) for first, end in ranges)
            return [(first, end) for first, end in cut if first < end]

        form = self._form
        if rounded:
            return Selection(spans(0, form.coded), spans(form.coded, len(form.floats)))
        return Selection([], spans(0, *form.unused, len(form.floats)))

    def parts(self, spans: Spans) -> list[Part]:
        return [self._parts[at]._replace(host=self._parts[at].host[index], within=index) if index else self._parts[at]
                for at, index in self._of_parts.slices(spans)]

    def hosts(self, spans: Spans, flat: torch.Tensor, unit: int = 1) -> list[torch.Tensor]:
        """Few views of `flat`, which is one of a `Form`. `unit`: it has an entry for so many elements."""
        return [_like(self._runs[at][index], flat, unit) for at, index in self._of_runs.slices(spans)]

    def _before(self, element: int) -> int:
        """How many elements of the parts precede this one of the shared buffer."""
        if (at := bisect.bisect(self._offsets, element) - 1) < 0:
            return 0
        run, rest, count = self._runs[at], element - self._offsets[at], self._of_runs.starts[at]
        for dim, (size, stride) in enumerate(zip(run.shape, run.stride(), strict=True)):
            rows, rest = divmod(rest, stride)
            count += min(rows, size) * math.prod(run.shape[dim + 1:])
            if rows >= size:
                break
        return count
