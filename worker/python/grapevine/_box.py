"""The tensors that members average, and the memory in which they go back and forth."""

from __future__ import annotations

import contextlib
import time
import warnings
import zlib
from collections.abc import Iterator, Sequence
from typing import NamedTuple

import torch

from . import _shards
from ._errors import Unsupported
from ._group import Group
from ._ranks import has_process_group

MOST_DRAWS = 16  # batches whose samples fit into the order; as in worker/guest/script_model.h


# As safetensors names them.
TYPES = {
    torch.float64: "F64", torch.float32: "F32", torch.float16: "F16", torch.bfloat16: "BF16", torch.int64: "I64",
    torch.int32: "I32", torch.int16: "I16", torch.int8: "I8", torch.uint8: "U8", torch.bool: "BOOL",
}


class Place(NamedTuple):
    """Finds a tensor by its module and name, since the script may replace the tensor object."""

    name: str
    module: torch.nn.Module
    key: str
    trained: bool

    def whole(self) -> torch.Tensor:
        """As the model has it: perhaps sharded."""
        kept = self.module._parameters if self.trained else self.module._buffers
        found = kept.get(self.key)
        if found is None:
            raise Unsupported(f"{self.name} is no longer a tensor of the model")
        return found

    def tensor(self) -> torch.Tensor:
        """This process's part. It may change between forward and backward, as with optimisers of several models."""
        return _shards.local(self.whole())


def _plain(name: str) -> str:
    """Removes the parts that torch.compile and activation checkpointing add to a name.

    A script without a process group keeps the latter, since its job's checkpoints have them.
    """
    added = ("_orig_mod", "_checkpoint_wrapped_module") if has_process_group() else ("_orig_mod",)
    return ".".join(part for part in name.split(".") if part not in added)


def places(models: list[torch.nn.Module], frozen: bool = False) -> Iterator[Place]:
    """Trained parameters first, then floating-point buffers: the order of the box. `frozen`: those only instead."""
    for trained in (True,) if frozen else (True, False):
        seen: set[int] = set()
        for number, model in enumerate(models):
            prefix = f"{number}." if len(models) > 1 else ""
            for path, module in model.named_modules():
                kept = module._parameters if trained else module._buffers
                for key, tensor in kept.items():
                    if tensor is None or id(tensor) in seen or not tensor.is_floating_point() or not tensor.numel():
                        continue
                    if trained and tensor.requires_grad == frozen:
                        continue
                    # Skips masks and tables, which are the same in all members.
                    if not trained and (key in module._non_persistent_buffers_set
                                        or not _shards.local(tensor).isfinite().all()):
                        continue
                    seen.add(id(tensor))
                    yield Place(prefix + _plain(f"{path}.{key}" if path else key), module, key, trained)


def model_tensors(models: list[torch.nn.Module]) -> Iterator[tuple[str, torch.Tensor]]:
    """All tensors in `state_dict`, under the names that `places` uses."""
    for number, model in enumerate(models):
        prefix = f"{number}." if len(models) > 1 else ""
        for name, value in model.state_dict().items():
            if isinstance(value, torch.Tensor):
                yield prefix + _plain(name), value


def needs_stage(device: torch.device) -> bool:
    return device.type != "cpu"


def _views(flat: torch.Tensor, shapes: list[torch.Size]) -> list[torch.Tensor]:
    return [part.view(shape) for part, shape in
            zip(torch.split(flat, [shape.numel() for shape in shapes]), shapes, strict=True)]


class Stage:
    """A copy in a GPU's memory of this process's parts of the box. They are stored while the script computes."""

    def __init__(self, box: torch.Tensor, parts: list[torch.Tensor], written: list[int], device: torch.device) -> None:
        """`parts`: views of `box`. `written`: the numbers of those that `store` copies."""
        flat = torch.empty(sum(part.numel() for part in parts), dtype=box.dtype, device=device)
        self.parts = _views(flat, [part.shape for part in parts])
        pairs = list(zip(parts, self.parts, strict=True))
        self._loads = [(box, flat)] if flat.numel() == box.numel() else pairs
        self._stores = self._loads if len(written) == len(parts) else [pairs[number] for number in written]
        self._stream = torch.cuda.Stream(device) if device.type == "cuda" else None
        self._loaded: torch.cuda.Event | None = None
        self._stored: torch.cuda.Event | None = None
        if self._stream is not None:  # memory that stays in its place is copied without the processor
            torch.cuda.check_error(int(torch.cuda.cudart().cudaHostRegister(
                box.data_ptr(), box.numel() * box.element_size(), 0)))

    def load(self) -> None:
        for host, near in self._loads:
            near.copy_(host, non_blocking=True)
        if self._stream is not None:
            self._loaded = torch.cuda.current_stream(self._stream.device).record_event()

    def wait_until_loaded(self) -> None:
        if self._loaded is not None:
            self._loaded.synchronize()

    def store(self) -> None:
        if self._stream is None:
            for host, near in self._stores:
                host.copy_(near)
            return
        self._stream.wait_stream(torch.cuda.current_stream(self._stream.device))
        with torch.cuda.stream(self._stream):
            for host, near in self._stores:
                host.copy_(near, non_blocking=True)
            self._stored = self._stream.record_event()

    def done(self) -> bool:
        return self._stored is None or self._stored.query()

    def wait(self) -> None:
        if self._stored is not None:
            self._stored.synchronize()


def _copy(into: list[torch.Tensor], values: list[torch.Tensor]) -> None:
    together = getattr(torch, "_foreach_copy_", None)  # private, and many times as fast for small tensors
    if together is not None:
        together(into, values)
        return
    for one, value in zip(into, values, strict=True):
        one.copy_(value)


def _add(into: list[torch.Tensor], values: list[torch.Tensor]) -> None:
    together = getattr(torch, "_foreach_add_", None)
    if together is not None:
        together(into, values)
        return
    for one, value in zip(into, values, strict=True):
        one.add_(value)


class Box:
    """As worker/guest/guest_trainer.h tells. Its methods touch it only while this member's script owns it.

    It holds the whole model. Each process of the member reads the parts that it has. Where several have the same part,
    the first one writes it.
    """

    def __init__(self, models: list[torch.nn.Module], step_samples: int, with_frozen: bool, group: Group) -> None:
        """`step_samples`: how many samples the worker chooses for a step."""
        self._group = group
        self._fsdp = _shards.fsdp_modules(models)
        _shards.reshard(self._fsdp)
        for name, tensor in model_tensors(models):
            if tensor.dtype not in TYPES:
                raise Unsupported(f"{name} is of type {tensor.dtype}, which members cannot send each other")
        own = list(places(models))
        frozen = list(places(models, frozen=True))
        self.places = frozen + own if with_frozen else own
        self._frozen = [] if with_frozen else frozen
        if any(place.tensor().dtype in (torch.bfloat16, torch.float16) for place in self.places):
            warnings.warn("the model's weights have 16 bits, in which small steps towards other members are lost; keep "
                          "them in float32 and compute under torch.autocast", stacklevel=2)
        wholes = [place.whole() for place in self.places]
        shapes = [whole.shape for whole in wholes]
        if not shapes:
            raise Unsupported("the model has no parameter that requires a gradient")
        elements = sum(shape.numel() for shape in shapes)
        layout = zlib.crc32(repr([place.name for place in self.places]).encode() + repr(shapes).encode())
        if group.agree(layout) != layout:
            raise Unsupported("the ranks of this member have different models, as with pipeline parallelism")
        self.memory = group.share(4 * (elements + MOST_DRAWS * step_samples))
        self._flat = torch.frombuffer(self.memory.map, dtype=torch.float32, count=elements)
        devices = {place.tensor().device for place in self.places}
        if len(devices) > 1:
            raise Unsupported(f"the model lies on {', '.join(sorted(map(str, devices)))}: members average what lies on "
                              "one device")
        device = devices.pop()
        parts = [_shards.part_of(view, whole) for view, whole in zip(_views(self._flat, shapes), wholes, strict=True)]
        self._written = [number for number, whole in enumerate(wholes) if _shards.writes(whole, group.ranks.rank)]
        self._stage = Stage(self._flat, parts, self._written, device) if needs_stage(device) else None
        self._shapes = shapes
        # Where the model is computed: the box itself, or a copy of it there.
        self._near = parts if self._stage is None else self._stage.parts
        self._order = memoryview(self.memory.map)[4 * elements:].cast("i")
        self._step_samples = step_samples
        self._stopped = 0.0

    def describe(self) -> list[tuple[str, list[int], bool]]:
        return [(place.name, list(shape), place.trained)
                for place, shape in zip(self.places, self._shapes, strict=True)]

    def samples(self, place: int, count: int) -> list[int]:
        """The samples for a step. The worker writes them into the box."""
        first = place * self._step_samples
        return self._order[first:first + count].tolist()

    @torch.no_grad()
    def put(self) -> None:
        """Copies the model's weights into the box."""
        tensors = self._tensors()
        if self._group.ranks.size > 1:  # another rank may still be reading the box
            if self._stage is not None:
                self._stage.wait_until_loaded()
            self._group.meet()
        with self._stop():
            if self._written:
                _copy([self._near[number] for number in self._written], [tensors[number] for number in self._written])
            if self._stage is not None:
                self._stage.store()

    def load(self) -> None:
        """The box has arrived with changes: starts their copy to the GPU. Call it once before `add`, at any time."""
        if self._stage is not None:
            self._stage.load()

    @torch.no_grad()
    def take(self) -> None:
        """Copies the box's weights into the model."""
        self.load()
        _copy(self._tensors(), self._near)

    @torch.no_grad()
    def add(self, also: Sequence[torch.Tensor] = ()) -> None:
        """Adds the changes by other members to the model, and to `also`, which match the model's first tensors."""
        with self._stop():
            _add(self._tensors(), self._near)
            if also:
                _add(list(also), self._near[:len(also)])

    def ready(self) -> bool:
        """Whether `put` has finished writing, so that the box can be handed over."""
        return self._stage is None or self._group.meet(self._stage.done())

    def wait(self) -> None:
        if self._stage is not None:
            self._stage.wait()

    def stopped_seconds(self) -> float:
        """For how long `put`, `add` and `wait` have stopped training since the last call. Never blocks."""
        seconds, self._stopped = self._stopped, 0.0
        return seconds

    @contextlib.contextmanager
    def _stop(self) -> Iterator[None]:
        began = time.thread_time()
        yield
        self._stopped += time.thread_time() - began

    def _tensors(self) -> list[torch.Tensor]:
        _shards.reshard(self._fsdp)
        for place in self._frozen:
            if place.module._parameters[place.key].requires_grad:  # type: ignore[union-attr]
                raise Unsupported(f"{place.name} was frozen when training began, and is not any more: "
                                  "call join(..., exchange_frozen=True)")
        tensors = [place.tensor() for place in self.places]
        for place, tensor, near, shape in zip(self.places, tensors, self._near, self._shapes, strict=True):
            if tensor.shape != near.shape:
                raise Unsupported(f"{place.name} has become {list(place.whole().shape)}; it was {list(shape)} when "
                                  "training began, and members can only average tensors of one shape")
        return tensors
