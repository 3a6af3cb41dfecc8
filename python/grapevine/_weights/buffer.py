"""The memory that the script shares with its sidecar for the tensors that workers average."""
from __future__ import annotations

import contextlib
import itertools
import time
import zlib
from collections import defaultdict
from collections.abc import Iterator, Sequence

import torch

from .._compat import shards
from .._optimizers.optimizer_weights import OptimizerWeights
from .._sidecar.group import Group
from .._sidecar.protocol import MOST_DRAWS
from .._types import Unsupported
from .codes import are_precise
from .places import Form, Part, Places, Ranges, views
from .stage import CudaStage, HostStage, Stage, pin
from .tensors import NO_RULES, BufferRules, Slot, can_average, slots

CHUNK = 1 << 18  # elements; the sidecar has codes only for whole chunks
LEAST_CODED = 4 << 20  # trained elements; the floats of a smaller model cost little


def needs_stage(device: torch.device) -> bool:
    return device.type != "cpu"


def _changeable(tensors: list[torch.Tensor]) -> contextlib.AbstractContextManager[None]:
    """A module may replace a buffer under `inference_mode`. The new tensor can only be changed in that mode."""
    return torch.inference_mode() if any(each.is_inference() for each in tensors) else contextlib.nullcontext()


class SharedBuffer:
    """The whole model. Its methods may be called only while the script owns it: see `WeightSync`.

    It has a float32 for each element. In rounded form, which changes always have, the first `coded` elements are codes
    of 16 bits: see codes.py. These begin the buffer, and their exponents follow them. The other floats stay in place.

    Each rank reads the parts that it has. Where several ranks have the same part, the first one writes it.
    """

    def __init__(self, models: list[torch.nn.Module], step_samples: int, frozen: Sequence[Slot], group: Group,
                 optimizer_weights: OptimizerWeights | None = None, buffers: BufferRules = NO_RULES,
                 float32: bool = False) -> None:
        """`step_samples`: how many samples the sidecar chooses for a step.

        `frozen`: the frozen parameters that are averaged too. They come first. `float32`: nothing is ever rounded.
        """
        self.optimizer_weights = optimizer_weights or OptimizerWeights()
        self._group = group
        self._fsdp = shards.fsdp_modules(models)
        shards.reshard(self._fsdp)
        for name, each in (named for model in models for named in model.named_parameters()):
            if each.requires_grad and not can_average(each):
                raise Unsupported(f"{name} has dtype {each.dtype} and layout {each.layout}, which workers cannot "
                                  "average; train a dense parameter with at least 16 bits in its place")
        self.slots = [*frozen, *slots(models, buffers=buffers)]
        self._shapes = shapes = [slot.shape for slot in self.slots]
        if not shapes:
            raise Unsupported("the model has no parameter that requires a gradient")
        elements = sum(shape.numel() for shape in shapes)
        layout = zlib.crc32(repr([slot.name for slot in self.slots]).encode() + repr(shapes).encode())
        if group.agree(layout) != layout:
            raise Unsupported("the ranks of this worker have different models, as with pipeline parallelism")
        self.memory = group.share(4 * (elements + MOST_DRAWS * step_samples))
        self._own_shapes = [slot.tensor().shape for slot in self.slots]
        with torch.inference_mode(False):
            self._flat = torch.frombuffer(self.memory.map, dtype=torch.float32, count=elements)
            parts = self._parts_by_device()
            self.coded = 0 if float32 else self._count_coded(parts)
            self._form = Form.of(self._flat, self.coded)
            self._stages = self._make_stages(parts)
        self.gpus = list(dict.fromkeys(part.device for slot in self.slots if (part := slot.tensor()).is_cuda))
        on_gpu = any(isinstance(stage, CudaStage) for stage in self._stages)
        self._may_lag = not group.meet(not on_gpu)  # on some rank, `put` returns before it has finished
        self._order = memoryview(self.memory.map)[4 * elements:].cast("i")
        self._step_samples = step_samples
        self._stopped = 0.0  # seconds of this thread
        self._has_ranges = False  # at the last `load`
        self.uses = 0  # calls of `put`, `take` and `add`

    def _parts_by_device(self) -> dict[torch.device, list[Part]]:
        by_device = defaultdict(list)
        for number, (slot, view) in enumerate(zip(self.slots, views(self._flat, self._shapes), strict=True)):
            full, own = slot.full(), slot.tensor()
            if own.is_meta:
                raise Unsupported(f"{slot.name} is on the meta device, so it has no values that workers could "
                                  "average; load it before training begins, and do not offload it")
            if own.numel():
                by_device[own.device].append(Part(number, shards.part_of(view, full),
                                                  shards.writes(full, self._group.ranks.rank)))
        return by_device

    def _count_coded(self, by_device: dict[torch.device, list[Part]]) -> int:
        """0 if ranks or devices share a block, which has one exponent, or if codes would be too coarse."""
        trained = sum(slot.shape.numel() for slot in itertools.takewhile(lambda slot: slot.trained, self.slots))
        if trained < LEAST_CODED:
            return 0
        form = Form.of(self._flat, trained // CHUNK * CHUNK)
        whole = all(Places(some, form).has_whole_blocks() for parts in by_device.values()
                    for some in (parts, [part for part in parts if part.written]))
        precise = are_precise([slot.tensor() for slot in self.slots if slot.trained])
        return form.coded if self._group.meet(whole and precise) else 0

    def _make_stages(self, by_device: dict[torch.device, list[Part]]) -> list[Stage]:
        gpus = [device for device in by_device if device.type == "cuda"]
        first, end = self._form.unused
        pinned = bool(gpus) and all(pin(used, gpus[0], self) for used in (self._flat[:first], self._flat[end:])
                                    if len(used))
        return [CudaStage(parts, self._form, device, pinned) if device in gpus
                else Stage(parts, self._form, device) if needs_stage(device) else HostStage(parts, self._form)
                for device, parts in by_device.items()]

    def describe(self) -> list[tuple[str, list[int], bool]]:
        return [(slot.name, list(shape), slot.trained) for slot, shape in zip(self.slots, self._shapes, strict=True)]

    def samples(self, draw: int, count: int) -> list[int]:
        """The samples for a step. The sidecar writes them into the buffer."""
        first = draw * self._step_samples
        return self._order[first:first + count].tolist()

    @torch.no_grad()
    def put(self, final: bool = False, ranges: Ranges = None, rounded: bool = False) -> None:
        """Starts to copy the weights into the buffer. See `ready` and `wait`.

        `final`: the model as the script has left it, whatever weights its optimisers keep.
        """
        self.uses += 1
        if self.coded and not rounded:  # the floats of one device overwrite the codes of another
            self.wait()
            self._wait_until_loaded()
        if self._group.ranks.size > 1:  # another rank may still be reading the buffer
            self._wait_until_loaded()
            self._group.meet()
        with self._stop():
            tensors = self._tensors() if final else self._exact()
            with contextlib.nullcontext() if final else self.optimizer_weights.reading():
                for stage in self._stages:
                    stage.put(tensors, ranges, rounded)

    def load(self, ranges: Ranges = None) -> None:
        """The buffer has arrived with changes: starts their copy to the GPU. Call it once before `add`, at any time."""
        self._has_ranges = ranges is not None
        with self._stop():
            for stage in self._stages:
                stage.load(ranges, rounded=True)

    def _wait_until_loaded(self) -> None:
        for stage in self._stages:
            stage.wait_until_loaded()

    def _changed(self) -> set[int]:
        """The slots that `add` changes in this rank after the last `load`."""
        return {part.number for stage in self._stages for part in stage.loaded()}

    @torch.no_grad()
    def take(self, again: bool = False) -> None:
        """Copies the buffer's floats into the model. `again`: only the script has changed it since the last time."""
        self.uses += 1
        tensors = self._exact()
        with self.optimizer_weights.writing() if again else self.optimizer_weights.replacing(), _changeable(tensors):
            for stage in self._stages:
                stage.load(None, rounded=False)
                stage.apply("copy_", tensors)
        if self.coded:  # the next codes of one device overwrite the floats of another
            self._wait_until_loaded()
        if self._fsdp and self.gpus:
            shards.delay_all_gather(self._fsdp, torch.cuda.current_stream(self.gpus[0]))

    @torch.no_grad()
    def add(self) -> None:
        """Adds the changes by other workers to the model."""
        self.uses += 1
        with self._stop():
            tensors = self._exact()
            scaled = self.optimizer_weights.scaled(slot.full() for slot in self.slots)
            changed = (self.slots[each].full() for each in self._changed()) if self._has_ranges else None
            with self.optimizer_weights.writing(changed), _changeable(tensors):
                for stage in self._stages:
                    stage.apply("add_", tensors, *scaled)
        if self._fsdp and self.gpus:
            shards.delay_all_gather(self._fsdp, torch.cuda.current_stream(self.gpus[0]))

    def ready(self) -> bool:
        """Whether `put` has finished writing on all ranks, so that the buffer can be handed over."""
        with self._stop():
            done = all([stage.done() for stage in self._stages])
        return self._group.meet(done) if self._may_lag else done

    def wait(self) -> None:
        """Returns when `put` has finished writing on this rank."""
        with self._stop():
            for stage in self._stages:
                stage.wait()

    def stopped_seconds(self) -> float:
        """For how long copies have stopped training since the last call. Never blocks: a GPU's part comes a call late.

        Waits for other ranks do not count, nor does the time in which a GPU still computes the step.
        """
        seconds, self._stopped = self._stopped, 0.0
        return seconds + max((stage.stopped_seconds() for stage in self._stages), default=0.0)

    def enlarge(self) -> None:
        """The script has made its first steps. The memory that they have left free on a GPU may be used for staging."""
        for stage in self._stages:
            stage.enlarge()

    def shrink(self) -> None:
        """Undoes `enlarge`. A single rank may call it, at any time."""
        for stage in self._stages:
            stage.shrink()

    @contextlib.contextmanager
    def keep_weights(self) -> Iterator[None]:
        """Undoes what is taken or added within. The copy is in host memory, since a GPU may have no space for it."""
        kept = [tensor.to("cpu", copy=True) for tensor in self._tensors()]
        yield
        with _changeable(tensors := self._tensors()):
            for tensor, value in zip(tensors, kept, strict=True):
                tensor.copy_(value)

    @contextlib.contextmanager
    def _stop(self) -> Iterator[None]:
        """Counts processor time, which neither a busy machine nor a wait for a GPU inflates."""
        began = time.thread_time()
        yield
        self._stopped += time.thread_time() - began

    def _exact(self) -> list[torch.Tensor]:
        return self.optimizer_weights.exact((slot.full() for slot in self.slots), self._tensors())

    def _tensors(self) -> list[torch.Tensor]:
        shards.reshard(self._fsdp)
        tensors = [slot.tensor() for slot in self.slots]
        for slot, tensor, own, shape in zip(self.slots, tensors, self._own_shapes, self._shapes, strict=True):
            if tensor.shape != own:
                raise Unsupported(f"{slot.name} must keep its shape {list(shape)}, got {list(slot.full().shape)}")
        return tensors
