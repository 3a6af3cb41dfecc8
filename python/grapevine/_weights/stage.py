"""Moves the tensors of one device to and from the shared buffer.

The buffer is in host memory and holds float32. A GPU reads and writes it through a staging buffer in its own memory.
"""

import bisect
import contextlib
import math
import os
import warnings
import weakref
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

import torch

from .._compat.torch import apply_pairs
from .._optimizers.optimizer_weights import Scaled

PIECE_ELEMENTS = 16 << 20  # of the small staging buffer: 64 MiB
_RESERVE = 0.1  # of a GPU's memory stays free beside a full staging buffer, for longer batches and for evaluation
_PORTABLE = 1  # cudaHostRegisterPortable: pinned for all GPUs

_Index = tuple[slice, ...]
Ranges = Sequence[Sequence[int]] | None  # of the shared buffer: the first element and the end of each; None: all of it


class Part(NamedTuple):
    """What this rank has of one tensor, or a slice of that."""

    number: int  # of the tensor, in the lists that a stage is given
    host: torch.Tensor  # its place in the shared buffer
    written: bool  # by this rank
    within: tuple[_Index, ...] = ()  # applied one after the other

    def of(self, tensors: Sequence[torch.Tensor] | Mapping[int, torch.Tensor]) -> torch.Tensor:
        tensor = tensors[self.number]
        for index in self.within:
            tensor = tensor[index]
        return tensor

    def cut(self, index: _Index) -> Part:
        return self._replace(host=self.host[index], within=(*self.within, index)) if index else self


def views(flat: torch.Tensor, shapes: list[torch.Size]) -> list[torch.Tensor]:
    """Consecutive views of these shapes, from the beginning of `flat`."""
    sizes = [shape.numel() for shape in shapes]
    return [part.view(shape) for part, shape in zip(flat[:sum(sizes)].split(sizes), shapes, strict=True)]


class _Piece:
    """Parts that are moved together, each with the memory from which the model's device reads it."""

    def __init__(self, parts: list[Part], staged: list[torch.Tensor]) -> None:
        self.pairs = list(zip(parts, staged, strict=True))

    def put(self, tensors: Sequence[torch.Tensor]) -> None:
        apply_pairs("copy_", [(staged, part.of(tensors)) for part, staged in self.pairs if part.written])

    def apply(self, operation: str, tensors: Sequence[torch.Tensor], scaled: Sequence[Scaled]) -> None:
        apply_pairs(operation, [(part.of(tensors), staged) for part, staged in self.pairs])
        for each in scaled:
            apply_pairs(operation, [(part.of(each.tensors), staged) for part, staged in self.pairs
                                    if part.number in each.tensors], alpha=each.factor)


class _StagedPiece(_Piece):
    def __init__(self, parts: list[Part], staging: torch.Tensor) -> None:
        super().__init__(parts, views(staging, [part.host.shape for part in parts]))
        self._loads = _merged([(part.host, staged) for part, staged in self.pairs])
        self._stores = _merged([(part.host, staged) for part, staged in self.pairs if part.written])

    def load(self, non_blocking: bool) -> None:
        for host, staged in self._loads:
            staged.copy_(host, non_blocking=non_blocking)

    def store(self, non_blocking: bool) -> None:
        for host, staged in self._stores:
            host.copy_(staged, non_blocking=non_blocking)


def _follows(first: torch.Tensor, second: torch.Tensor) -> bool:
    return (first.is_contiguous() and second.is_contiguous()
            and first.untyped_storage().data_ptr() == second.untyped_storage().data_ptr()
            and first.data_ptr() + first.nbytes == second.data_ptr())


def _merged(copies: list[tuple[torch.Tensor, torch.Tensor]]) -> list[tuple[torch.Tensor, torch.Tensor]]:
    """Makes one copy of those that are adjacent on both sides."""
    merged = copies[:1]
    for host, staged in copies[1:]:
        last_host, last_staged = merged[-1]
        if _follows(last_host, host) and _follows(last_staged, staged):
            size = (last_host.numel() + host.numel(),)
            merged[-1] = last_host.as_strided(size, (1,)), last_staged.as_strided(size, (1,))
        else:
            merged.append((host, staged))
    return merged


def _slices(shape: Sequence[int], most: int) -> Iterator[_Index]:
    """Cuts a tensor into contiguous slices of at most so many elements."""
    if math.prod(shape) <= most:
        yield ()
        return
    rows = max(1, most // math.prod(shape[1:]))
    for first in range(0, shape[0], rows):
        for rest in _slices(shape[1:], most):
            yield (slice(first, first + rows), *rest)


def _extent(shape: Sequence[int], strides: Sequence[int]) -> int:
    return 1 + sum((size - 1) * stride for size, stride in zip(shape, strides, strict=True))


def _between(shape: Sequence[int], strides: Sequence[int], first: int, end: int) -> Iterator[_Index]:
    """The slices of a view that are in this range of its memory, which counts from the view's first element."""
    extent = _extent(shape, strides)
    if first <= 0 and end >= extent:
        yield ()
    elif first < extent and end > 0:
        stride = strides[0]
        low, high = max(0, -(-first // stride)), min(shape[0], (end - _extent(shape[1:], strides[1:])) // stride + 1)
        for row in sorted({low - 1, low, high}):
            if row == low < high:  # whole rows
                yield (slice(low, high),)
            elif 0 <= row < shape[0]:
                for rest in _between(shape[1:], strides[1:], first - row * stride, end - row * stride):
                    yield (slice(row, row + 1), *rest)


class _Places:
    """Where parts are in the shared buffer."""

    def __init__(self, parts: list[Part]) -> None:
        self._hosts = [part.host for part in parts]
        self._offsets = [int(host.storage_offset()) for host in self._hosts]

    def select(self, parts: list[Part], ranges: Sequence[Sequence[int]]) -> list[Part]:
        """Exactly what is in the ranges. `parts`: those of the constructor, perhaps with copies of their `host`."""
        found: list[Part] = []
        for first, end in ranges:
            for at in range(max(bisect.bisect(self._offsets, first) - 1, 0), bisect.bisect_left(self._offsets, end)):
                host, offset = self._hosts[at], self._offsets[at]
                found += map(parts[at].cut, _between(host.shape, host.stride(), first - offset, end - offset))
        return found


def _pieces(parts: list[Part], staging: torch.Tensor) -> list[_StagedPiece]:
    """Groups the parts so that each group fits into the staging buffer."""
    groups: list[list[Part]] = []
    free = 0
    for part in parts:
        for cut in map(part.cut, _slices(part.host.shape, len(staging))):
            if cut.host.numel() > free:
                groups.append([])
                free = len(staging)
            groups[-1].append(cut)
            free -= cut.host.numel()
    return [_StagedPiece(group, staging) for group in groups]


class Stage:
    """For tensors in host memory, which need no staging buffer. Each call has finished when it returns."""

    def __init__(self, parts: list[Part]) -> None:
        self._parts, self._places = parts, _Places(parts)
        self._all = self._piece = _Piece(parts, [part.host for part in parts])

    def select(self, ranges: Ranges) -> None:
        """Limits the next calls of `put`, `load` and `apply` to these."""
        parts = None if ranges is None else self._places.select(self._parts, ranges)
        self._piece = self._all if parts is None else _Piece(parts, [part.host for part in parts])

    def selected(self) -> list[Part]:
        return [part for part, _ in self._piece.pairs]

    def put(self, tensors: Sequence[torch.Tensor]) -> None:
        """Starts to copy the tensors into the shared buffer."""
        self._piece.put(tensors)

    def load(self) -> None:
        """Starts to copy the shared buffer to the device, where that can be done ahead of `apply`."""

    def apply(self, operation: str, tensors: Sequence[torch.Tensor], *scaled: Scaled) -> None:
        """After `load`: copies (`copy_`) or adds (`add_`) the shared buffer to `tensors` and to `scaled`."""
        self._piece.apply(operation, tensors, scaled)

    def wait_until_loaded(self) -> None:
        """Returns when the device does not read the shared buffer any more."""

    def done(self) -> bool:
        """Whether `put` has finished."""
        return True

    def wait(self) -> None:
        """Returns when `put` has finished."""

    def enlarge(self) -> None:
        """The script has all the memory that it needs, so the stage may use what is left."""

    def shrink(self) -> None:
        """Frees that memory until the next `enlarge`. It waits for the copies that use it."""

    def stopped_seconds(self) -> float:
        """For how long the device has stopped training, by the measurements that have finished since the last call."""
        return 0.0


class BlockingStage(Stage):
    """For a device other than a CUDA GPU. Tensors go through a small staging buffer, and each copy blocks."""

    _non_blocking = False

    def __init__(self, parts: list[Part], device: torch.device) -> None:
        self._parts, self._places, self._device = parts, _Places(parts), device
        self._elements = sum(part.host.numel() for part in parts)
        self._staging = self._allocate(min(self._elements, PIECE_ELEMENTS))
        self._whole = _pieces(parts, self._staging)
        self._selected: list[_StagedPiece] | None = None

    def _allocate(self, elements: int) -> torch.Tensor:
        with torch.inference_mode(False):  # a tensor of that mode cannot be changed outside it
            return torch.empty(elements, dtype=torch.float32, device=self._device)

    @property
    def _pieces(self) -> list[_StagedPiece]:
        return self._whole if self._selected is None else self._selected

    def select(self, ranges: Ranges) -> None:
        self._selected = None if ranges is None else _pieces(self._places.select(self._parts, ranges), self._staging)

    def selected(self) -> list[Part]:
        return [part for piece in self._pieces for part, _ in piece.pairs]

    def put(self, tensors: Sequence[torch.Tensor]) -> None:
        for piece in self._pieces:
            piece.put(tensors)
            piece.store(self._non_blocking)

    def apply(self, operation: str, tensors: Sequence[torch.Tensor], *scaled: Scaled) -> None:
        for piece in self._pieces:
            piece.load(self._non_blocking)
            piece.apply(operation, tensors, scaled)


def pin(memory: torch.Tensor, device: torch.device, owner: object) -> bool:
    """Page-locks host memory while `owner` lives, so that copies of it do not block. Returns whether that worked."""
    runtime = torch.cuda.cudart()
    with torch.cuda.device(device):  # otherwise each rank would open a context on GPU 0
        error = runtime.cudaHostRegister(memory.data_ptr(), memory.nbytes, _PORTABLE)
        if int(error) == 0:
            weakref.finalize(owner, lambda: runtime.cudaHostUnregister(memory.data_ptr())).atexit = False
            return True
        # CUDA keeps the error, and PyTorch raises it after the next kernel. It has no other call that clears it.
        with contextlib.suppress(RuntimeError):
            torch.ones(1, device=device)
    warnings.warn(f"{memory.nbytes / 1e6:.0f} MB of host memory cannot be pinned "
                  f"({runtime.cudaGetErrorString(error)}), so training waits while weights are copied to and from the "
                  "GPU", stacklevel=2)
    return False


def _record(stream: torch.cuda.Stream) -> torch.cuda.Event:
    event = torch.cuda.Event(enable_timing=True, blocking=True)  # a thread that waits for it sleeps and does not spin
    event.record(stream)
    return event


class CudaStage(BlockingStage):
    """For a CUDA GPU. No call blocks if the shared buffer is pinned, except those that are named `wait`, and `shrink`.

    If the staging buffer holds all tensors, copies to and from the host run on a side stream, and the training stream
    only copies and adds within the GPU. Otherwise the training stream does it all, piece by piece. A large model begins
    in pieces, since the memory that a step needs is only known after the first steps. Selected ranges go through
    the small staging buffer if they fit.
    """

    _non_blocking = True

    def __init__(self, parts: list[Part], device: torch.device, pinned: bool) -> None:
        self._pinned = pinned
        # PyTorch copies a strided view, as tensor parallelism has them, through pageable memory, and that blocks. So
        # each gets a contiguous pinned copy.
        strided = [part for part in parts if not part.host.is_contiguous()]
        copies: dict[int, torch.Tensor] = {}
        if strided and pinned:
            flat = torch.empty(sum(part.host.numel() for part in strided), dtype=torch.float32, device="cpu")
            self._pinned = pin(flat, device, self)
            copies = {part.number: copy
                      for part, copy in zip(strided, views(flat, [part.host.shape for part in strided]), strict=True)}
        super().__init__([part._replace(host=copies.get(part.number, part.host)) for part in parts], device)
        self._places = _Places(parts)
        self._strided = {part.number: part.host for part in parts if part.number in copies}
        self._side = torch.cuda.Stream(device)
        self._small = self._whole  # it stays allocated, so that `shrink` needs no memory
        self._large: torch.Tensor | None = None
        self._first_use: tuple[int, int] | None = None  # bytes after the first steps: reserved at most, and allocated
        self._enlarges = False  # at the next `put`, when the staging buffer holds nothing of value
        # The last use of the staging buffer by the training stream and by the side stream, and the last read of the
        # shared buffer.
        self._used = self._copied = self._loaded = _record(torch.cuda.current_stream(device))
        self._stored: torch.cuda.Event | None = None  # the end of a `put` that nobody has seen yet
        self._stops: deque[tuple[torch.cuda.Event, torch.cuda.Event]] = deque()

    @property
    def _in_pieces(self) -> bool:
        return len(self._pieces) != 1

    def _with_copies(self) -> list[Part]:
        return [part for part in self.selected() if part.number in self._strided] if self._strided else []

    def select(self, ranges: Ranges) -> None:
        super().select(ranges)
        if len(self._pieces) > 1 and self._large is not None:
            self._selected = _pieces(self.selected(), self._large)

    def put(self, tensors: Sequence[torch.Tensor]) -> None:
        if self._enlarges and len(self._pieces) > 1:
            self._enlarges = False
            self._allocate_if_it_fits()
        if self._in_pieces:
            with self._on_training_stream():
                super().put(tensors)
            self._stored = self._used
            return
        with self._on_training_stream():
            self._pieces[0].put(tensors)
        with self._on_side_stream():
            self._pieces[0].store(non_blocking=True)
        self._stored = self._copied

    def load(self) -> None:
        apply_pairs("copy_", [(part.host, part.of(self._strided)) for part in self._with_copies()])
        if not self._in_pieces:
            with self._on_side_stream():
                self._pieces[0].load(non_blocking=True)
            self._loaded = self._copied

    def apply(self, operation: str, tensors: Sequence[torch.Tensor], *scaled: Scaled) -> None:
        if self._in_pieces:
            with self._on_training_stream():
                super().apply(operation, tensors, *scaled)
            self._loaded = self._used
        else:
            with self._on_training_stream():
                self._pieces[0].apply(operation, tensors, scaled)

    def wait_until_loaded(self) -> None:
        self._loaded.synchronize()

    def done(self) -> bool:
        if self._stored is not None and self._stored.query():
            self._finish_put()
        return self._stored is None

    def wait(self) -> None:
        if self._stored is None:
            return
        # The GPU is idle from the end of the work that it has now until the end of the copy, if that is later.
        self._stops.append((_record(torch.cuda.current_stream(self._device)), self._stored))
        self._stored.synchronize()
        self._finish_put()

    def enlarge(self) -> None:
        self._enlarges = len(self._whole) > 1 and os.environ.get("GRAPEVINE_SMALL_STAGING", "") in ("", "0")

    def shrink(self) -> None:
        self._enlarges = False
        if self._large is not None:  # `apply` loads again what was loaded into the large one
            self._used.synchronize()
            self._copied.synchronize()
            self._whole, self._large = self._small, None
            if self._selected is not None:
                self._selected = _pieces(self.selected(), self._staging)

    def stopped_seconds(self) -> float:
        seconds = 0.0
        while self._stops and all([event.query() for event in self._stops[0]]):
            began, ended = self._stops.popleft()
            seconds += max(0.0, began.elapsed_time(ended) / 1000)
        return seconds

    def _finish_put(self) -> None:
        self._stored = None
        apply_pairs("copy_", [(part.of(self._strided), part.host) for part in self._with_copies() if part.written])

    def _allocate_if_it_fits(self) -> None:
        free, total = torch.cuda.mem_get_info(self._device)
        allocated = torch.cuda.memory_allocated(self._device)
        if self._first_use is None:  # a later peak includes evaluations and the large staging buffer
            self._first_use = torch.cuda.max_memory_reserved(self._device), allocated
        peak, first_allocated = self._first_use
        # Steps need their peak again, even after empty_cache(), beside what the script has kept since.
        free -= peak + max(allocated - first_allocated, 0) - torch.cuda.memory_reserved(self._device)
        if 4 * self._elements <= free - _RESERVE * total:
            with contextlib.suppress(torch.cuda.OutOfMemoryError):  # another process may have taken it since
                self._large = self._allocate(self._elements)
                self._whole = _pieces(self._parts, self._large)

    @contextlib.contextmanager
    def _on_training_stream(self) -> Iterator[None]:
        """Measures the work that is enqueued within, and the wait for the side stream before it."""
        stream = torch.cuda.current_stream(self._device)
        began = _record(stream)
        if self._in_pieces and not self._pinned:
            began.synchronize()  # the copy would spin until then
        stream.wait_event(self._copied)
        stream.wait_event(self._used)  # the script may have changed its stream
        yield
        self._used = _record(stream)
        self._stops.append((began, self._used))

    @contextlib.contextmanager
    def _on_side_stream(self) -> Iterator[None]:
        """Waits for the last use of the staging buffer only, not for the step that the GPU may be computing."""
        if not self._pinned:
            self._used.synchronize()  # the copy would spin until then
        self._side.wait_event(self._used)
        with torch.cuda.device(self._device), torch.cuda.stream(self._side):
            yield
        self._copied = _record(self._side)
