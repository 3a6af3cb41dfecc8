"""Moves the tensors of one device to and from the shared buffer.

The buffer is in host memory. A GPU reads and writes it through a staging buffer in its own memory, which holds the same
codes and floats.
"""
from __future__ import annotations

import contextlib
import os
import warnings
import weakref
from collections import deque
from collections.abc import Iterator, Sequence

import torch

from .._compat.torch import apply_pairs
from .._optimizers.optimizer_weights import Scaled
from . import kernel
from .codes import BLOCK, BLOCK_BYTES, Coder
from .places import Form, Part, Places, Ranges, Selection, Spans, Tensors, length, split, views

PIECE_ELEMENTS = 16 << 20  # floats of the small staging buffer: 64 MiB. With codes, the coder has half of that.
_HOST_ELEMENTS = 2 << 20  # the same for tensors in host memory, which should stay in the processor's cache
_RESERVE = 0.1  # of a GPU's memory stays free beside a full staging buffer, for longer batches and for evaluation
_PORTABLE = 1  # cudaHostRegisterPortable: pinned for all GPUs

_Copies = list[tuple[torch.Tensor, torch.Tensor]]  # a view of host memory, and the memory that stands in for it


def _beside(hosts: list[torch.Tensor], flat: torch.Tensor) -> _Copies:
    return list(zip(hosts, views(flat, [host.shape for host in hosts]), strict=True))


class _Floats:
    """Parts, each with the floats that the model's device reads or writes for it. By default these are its `host`."""

    def __init__(self, parts: list[Part], flat: torch.Tensor | None = None) -> None:
        floats = [part.host for part in parts] if flat is None else views(flat, [part.host.shape for part in parts])
        self._pairs = list(zip(parts, floats, strict=True))

    def put(self, tensors: Tensors) -> None:
        apply_pairs("copy_", [(floats, part.of(tensors)) for part, floats in self._pairs])

    def apply(self, operation: str, tensors: Tensors, scaled: Sequence[Scaled]) -> None:
        apply_pairs(operation, [(part.of(tensors), floats) for part, floats in self._pairs])
        for each in scaled:
            apply_pairs(operation, [(part.of(each.tensors), floats) for part, floats in self._pairs
                                    if part.number in each.tensors], alpha=each.factor)


class _Piece:
    """What is in a staging buffer at one time."""

    def __init__(self, places: Places, form: Form, selection: Selection, staging: torch.Tensor, coder: Coder) -> None:
        coded, most = length(selection.codes), len(coder.values)
        codes, floats, exponents = staging[:selection.nbytes].split(
            [2 * coded, 4 * length(selection.floats), coded // BLOCK])
        codes, floats = codes.view(torch.int16), floats.view(torch.float32)
        self.copies = [*_beside(places.hosts(selection.codes, form.codes), codes),
                       *_beside(places.hosts(selection.codes, form.exponents, BLOCK), exponents),
                       *_beside(places.hosts(selection.floats, form.floats), floats)]
        self.strided: _Copies = []  # see `avoid_strides`
        self._floats, self._coder = _Floats(places.parts(selection.floats), floats), coder
        self._slices = [(_Floats(places.parts(spans), coder.values), codes[at * most:][:most],
                         exponents[at * most // BLOCK:][:most // BLOCK])
                        for at, spans in enumerate(split(selection.codes, most))]

    def avoid_strides(self, free: torch.Tensor) -> torch.Tensor:
        """Takes some of these bytes in place of each strided view of the shared buffer. Returns the others."""
        for at, (host, staged) in enumerate(self.copies):
            if not host.is_contiguous():
                copy = free[:host.nbytes].view(host.dtype).view(host.shape)
                free = free[host.nbytes + -host.nbytes % 4:]
                self.copies[at] = copy, staged
                self.strided.append((host, copy))
        return free

    def put(self, tensors: Tensors) -> None:
        self._floats.put(tensors)
        for values, codes, exponents in self._slices:
            values.put(tensors)
            self._coder.encode(codes, exponents)

    def apply(self, operation: str, tensors: Tensors, scaled: Sequence[Scaled]) -> None:
        self._floats.apply(operation, tensors, scaled)
        for values, codes, exponents in self._slices:
            self._coder.decode(codes, exponents)
            values.apply(operation, tensors, scaled)

    def load(self, non_blocking: bool) -> None:
        for host, staged in self.copies:
            staged.copy_(host, non_blocking=non_blocking)

    def store(self, non_blocking: bool) -> None:
        for host, staged in self.copies:
            host.copy_(staged, non_blocking=non_blocking)


class Stage:
    """For any device. Tensors go through a small staging buffer, and each call has finished when it returns.

    `rounded` says whether the shared buffer has codes for the elements before `Form.coded`.
    """

    def __init__(self, parts: list[Part], form: Form, device: torch.device, most_floats: int | None = None) -> None:
        self._form, self._device = form, device
        self._read = Places(parts, form)
        self._written = self._read if all(part.written for part in parts) else Places(
            [part for part in parts if part.written], form)
        self._loaded = whole = self._read.select(None, rounded=True)
        self._all_bytes = whole.nbytes
        floats = PIECE_ELEMENTS if most_floats is None else most_floats
        if form.coded:
            floats = max(floats // 2 // BLOCK, 1) * BLOCK
        with torch.inference_mode(False):  # a tensor of that mode cannot be changed outside it
            self._coder = self._make_coder(min(length(whole.codes), floats))
        self._staging = self._allocate(min(self._all_bytes, 4 * floats))
        self._recent: dict[Places, tuple[Selection, list[_Piece]]] = {}

    def put(self, tensors: Tensors, ranges: Ranges, rounded: bool) -> None:
        """Starts to copy these ranges of the tensors into the shared buffer."""
        self._put(tensors, self._written.select(ranges, rounded))

    def load(self, ranges: Ranges, rounded: bool) -> None:
        """Chooses what `apply` reads, and starts to copy that to the device if it can."""
        self._loaded = self._read.select(ranges, rounded)

    def loaded(self) -> list[Part]:
        return self._read.parts(self._loaded.codes + self._loaded.floats)

    def apply(self, operation: str, tensors: Tensors, *scaled: Scaled) -> None:
        """After `load`: copies (`copy_`) or adds (`add_`) the shared buffer to `tensors` and to `scaled`."""
        self._apply(operation, tensors, scaled, self._loaded)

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

    def _put(self, tensors: Tensors, selection: Selection) -> None:
        for piece in self._pieces(self._written, selection):
            piece.put(tensors)
            piece.store(non_blocking=False)

    def _apply(self, operation: str, tensors: Tensors, scaled: Sequence[Scaled], selection: Selection) -> None:
        for piece in self._pieces(self._read, selection):
            piece.load(non_blocking=False)
            piece.apply(operation, tensors, scaled)

    def _make_coder(self, elements: int) -> Coder:
        return Coder(elements, self._device)

    def _allocate(self, size: int) -> torch.Tensor:
        with torch.inference_mode(False):
            return torch.empty(size, dtype=torch.uint8, device=self._device)

    def _pieces(self, places: Places, selection: Selection) -> list[_Piece]:
        if places not in self._recent or self._recent[places][0] != selection:
            with torch.inference_mode(False):  # a view of another type would be a tensor of that mode
                self._recent[places] = selection, self._cut(places, selection, self._staging)
        return self._recent[places][1]

    def _cut(self, places: Places, selection: Selection, staging: torch.Tensor) -> list[_Piece]:
        cut = [selection] if 0 < selection.nbytes <= len(staging) else [
            *(Selection(spans, []) for spans in split(selection.codes, len(staging) // BLOCK_BYTES * BLOCK)),
            *(Selection([], spans) for spans in split(selection.floats, len(staging) // 4))]
        return [_Piece(places, self._form, each, staging, self._coder) for each in cut]


def _segments(parts: list[Part], tensors: Tensors) -> kernel.Segments:
    """Empty unless the kernel takes all."""
    pairs = [(part.of(tensors), part.host) for part in parts]
    if all(kernel.takes(tensor) and host.is_contiguous() and tensor.shape == host.shape for tensor, host in pairs):
        return [(tensor, int(host.storage_offset())) for tensor, host in pairs]
    return []


class HostStage(Stage):
    """For tensors in host memory. Floats need no staging buffer, nor do the codes of tensors that the kernel takes."""

    def __init__(self, parts: list[Part], form: Form) -> None:
        self._kernel = kernel.load() if form.coded else None
        super().__init__(parts, form, torch.device("cpu"), _HOST_ELEMENTS if form.coded else 0)
        self._recent_floats: dict[Places, tuple[Spans, _Floats]] = {}

    def _put(self, tensors: Tensors, selection: Selection) -> None:
        self._floats(self._written, selection.floats).put(tensors)
        if self._kernel and (segments := _segments(self._written.parts(selection.codes), tensors)):
            self._kernel.encode(segments, self._form.codes, self._form.exponents)
        elif selection.codes:
            super()._put(tensors, selection._replace(floats=[]))

    def _apply(self, operation: str, tensors: Tensors, scaled: Sequence[Scaled], selection: Selection) -> None:
        self._floats(self._read, selection.floats).apply(operation, tensors, scaled)
        if self._kernel and not scaled and (segments := _segments(self._read.parts(selection.codes), tensors)):
            self._kernel.add(segments, self._form.codes, self._form.exponents)
        elif selection.codes:
            super()._apply(operation, tensors, scaled, selection._replace(floats=[]))

    def _make_coder(self, elements: int) -> Coder:
        return kernel.KernelCoder(elements, self._kernel) if self._kernel else super()._make_coder(elements)

    def _floats(self, places: Places, spans: Spans) -> _Floats:
        if places not in self._recent_floats or self._recent_floats[places][0] != spans:
            self._recent_floats[places] = spans, _Floats(places.parts(spans))
        return self._recent_floats[places][1]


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


class CudaStage(Stage):
    """For a CUDA GPU. No call blocks if the shared buffer is pinned, except those that are named `wait`, and `shrink`.

    Floats before `Form.coded` are not all pinned, so their copies block too.

    If a staging buffer holds all that is moved, copies to and from the host run on a side stream, and the training
    stream only computes within the GPU. Otherwise the training stream does it all, piece by piece. A large model begins
    with only the small staging buffer, since the memory that a step needs is only known after the first steps.
    """

    def __init__(self, parts: list[Part], form: Form, device: torch.device, pinned: bool) -> None:
        super().__init__(parts, form, device)  # its staging buffer stays allocated, so that `shrink` needs no memory
        self._pinned = pinned
        # PyTorch copies a strided view, as tensor parallelism has them, through pageable memory, and that blocks. So
        # each gets a contiguous pinned copy.
        strided = sum(part.host.nbytes for part in parts if not part.host.is_contiguous())
        with torch.inference_mode(False):
            self._contiguous = torch.empty(strided, dtype=torch.uint8, device="cpu")
        if strided and pinned:
            self._pinned = pin(self._contiguous, device, self)
        self._unfinished: _Copies = []  # the strided views of the last `put`
        self._side = torch.cuda.Stream(device)
        self._large: torch.Tensor | None = None
        self._first_use: tuple[int, int] | None = None  # bytes after the first steps: reserved at most, and allocated
        self._enlarges = False  # at the next `put`, when the staging buffer holds nothing of value
        # The last use of the staging buffer by the training stream and by the side stream, and the last read of the
        # shared buffer.
        self._used = self._copied = self._was_read = _record(torch.cuda.current_stream(device))
        self._stored: torch.cuda.Event | None = None  # the end of a `put` that nobody has seen yet
        self._stops: deque[tuple[torch.cuda.Event, torch.cuda.Event]] = deque()

    def put(self, tensors: Tensors, ranges: Ranges, rounded: bool) -> None:
        if self._enlarges and self._read.select(ranges, rounded).nbytes > len(self._staging):
            self._enlarges = False
            self._allocate_if_it_fits()
        super().put(tensors, ranges, rounded)

    def load(self, ranges: Ranges, rounded: bool) -> None:
        super().load(ranges, rounded)
        if len(pieces := self._pieces(self._read, self._loaded)) == 1:
            apply_pairs("copy_", [(copy, host) for host, copy in pieces[0].strided])
            with self._on_side_stream():
                pieces[0].load(non_blocking=True)
            self._was_read = self._copied

    def wait_until_loaded(self) -> None:
        self._was_read.synchronize()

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
        self._enlarges = self._large is None and os.environ.get("GRAPEVINE_SMALL_STAGING", "") in ("", "0")

    def shrink(self) -> None:
        self._enlarges = False
        if self._large is not None:  # `apply` loads again what was loaded into the large one
            self._used.synchronize()
            self._copied.synchronize()
            self._large = None
            self._recent.clear()

    def stopped_seconds(self) -> float:
        seconds = 0.0
        while self._stops and all([event.query() for event in self._stops[0]]):
            began, ended = self._stops.popleft()
            seconds += max(0.0, began.elapsed_time(ended) / 1000)
        return seconds

    def _put(self, tensors: Tensors, selection: Selection) -> None:
        pieces = self._pieces(self._written, selection)
        self._unfinished = [each for piece in pieces for each in piece.strided]
        with self._on_training_stream(copies=len(pieces) > 1):
            for piece in pieces:
                piece.put(tensors)
                if len(pieces) > 1:
                    piece.store(non_blocking=True)
        self._stored = self._used
        if len(pieces) == 1:
            with self._on_side_stream():
                pieces[0].store(non_blocking=True)
            self._stored = self._copied

    def _apply(self, operation: str, tensors: Tensors, scaled: Sequence[Scaled], selection: Selection) -> None:
        pieces = self._pieces(self._read, selection)
        with self._on_training_stream(copies=len(pieces) > 1):
            for piece in pieces:
                if len(pieces) > 1:
                    apply_pairs("copy_", [(copy, host) for host, copy in piece.strided])
                    piece.load(non_blocking=True)
                piece.apply(operation, tensors, scaled)
        if len(pieces) > 1:
            self._was_read = self._used

    def _cut(self, places: Places, selection: Selection, staging: torch.Tensor) -> list[_Piece]:
        if self._large is not None and selection.nbytes > len(staging):
            staging = self._large
        pieces, free = super()._cut(places, selection, staging), self._contiguous
        for piece in pieces:
            free = piece.avoid_strides(free)
        return pieces

    def _finish_put(self) -> None:
        self._stored = None
        apply_pairs("copy_", self._unfinished)

    def _allocate_if_it_fits(self) -> None:
        free, total = torch.cuda.mem_get_info(self._device)
        allocated = torch.cuda.memory_allocated(self._device)
        if self._first_use is None:  # a later peak includes evaluations and the large staging buffer
            self._first_use = torch.cuda.max_memory_reserved(self._device), allocated
        peak, first_allocated = self._first_use
        # Steps need their peak again, even after empty_cache(), beside what the script has kept since.
        free -= peak + max(allocated - first_allocated, 0) - torch.cuda.memory_reserved(self._device)
        if self._all_bytes <= free - _RESERVE * total:
            with contextlib.suppress(torch.cuda.OutOfMemoryError):  # another process may have taken it since
                self._large = self._allocate(self._all_bytes)
                self._recent.clear()

    @contextlib.contextmanager
    def _on_training_stream(self, copies: bool) -> Iterator[None]:
        """Measures the work enqueued within, and the wait for the side stream before it. `copies`: of host memory."""
        stream = torch.cuda.current_stream(self._device)
        began = _record(stream)
        if copies and not self._pinned:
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
