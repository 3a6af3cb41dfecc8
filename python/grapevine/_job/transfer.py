"""The training state that goes to workers that join and into checkpoints, and how the epoch loop resumes from it."""

import array
import copy
import mmap
import warnings
from collections.abc import Callable, Container, Iterator
from typing import Any

import torch

from .._checks import is_scheduler
from .._compat.wrappers import unwrap
from .._data.batches import Batches
from .._sidecar.connection import Connection
from .._sidecar.protocol import Memory, Message
from .._types import Error
from .._weights.buffer import Slot, model_tensors, slots
from .._weights.frozen import FrozenTensors, address
from .._weights.replica import Replica
from .._weights.schedule_free import PROGRESS
from .._weights.state import load_models, load_optimizer, parameter_types, read_state, settings_for, write_state
from .recovery import Recovery
from .schedules import follow

_LEAST_FILE_BYTES = 16 << 20  # with fewer frozen tensors, each checkpoint has them itself


class StateTransfer:
    def __init__(self, connection: Connection, replica: Replica, batches: Batches, on_load: Callable[[], None]) -> None:
        self._group, self._replica, self._batches, self._on_load = connection.group, replica, batches, on_load
        self.carry: list[Any] = []  # the script's other objects with a state_dict
        self.extras: dict[str, Any] = {}  # this package's objects with a state_dict; a state may lack any of them
        self.turn: int | None = None  # the first epoch whose turn() no chief has finished
        self._rates: list[list[float]] = []  # as the script has set them, by optimiser and group
        self._received = False  # a donor's or a checkpoint's state
        self._went_back = False  # perhaps to a checkpoint, whose batches are trained on again
        self._before: list[Any] | None = None  # the schedulers at the beginning of the script's epoch
        self._loaded: list[Any] | None = None  # `_before` of the state that was loaded
        self._exchange_frozen = False
        self._frozen = FrozenTensors(self._group)
        self.recovery = Recovery(connection, replica, self._send)
        connection.on("box", self._load_attached)  # before the replica takes the weights that come with it
        connection.on("load", self._replace)

    def join(self, carry: list[Any], exchange_frozen: bool) -> None:
        self.carry, self._exchange_frozen = carry, exchange_frozen
        self._rates = [[float(group["lr"]) for group in each.param_groups] for each in self._replica.optimizers]

    def find_frozen(self) -> list[int]:
        """Call it before training begins. Returns the digests of the tensors that a donor need not send."""
        tensors, models = self._tensors(), self._replica.models
        averaged = [*slots(models), *(slots(models, frozen=True) if self._exchange_frozen else ())]
        self._frozen.find(tensors, {each.name for each in averaged})
        return list(self._frozen.digests.values())

    def _tensors(self) -> dict[str, torch.Tensor]:
        return dict(model_tensors(self._replica.models))

    def _check_frozen(self, loaded: Container[str] = ()) -> None:
        """Tells the sidecar if the digests have changed."""
        if not self._frozen.update(self._tensors(), loaded):
            return
        data = array.array("Q", self._frozen.digests.values()).tobytes()
        memory = [Memory.make(len(data), data)] if data else []
        self._hand_over({"kind": "frozen"}, memory)

    def _hand_over(self, message: Message, memory: list[Memory]) -> None:
        self._group.send(message, [each.file for each in memory])
        for each in memory:
            each.close()

    def _send(self, message: Message) -> None:
        answer = {"kind": "state", "whole": message["whole"], **self.recovery.report()}
        left_out: dict[str, int] = {}
        files = []
        if "file" in message:  # the digests of a new worker
            memory = Memory(message["file"])
            memory.close()
            self._check_frozen()
            has = set(array.array("Q", memory.map[:]))
            left_out = {name: digest for name, digest in self._frozen.digests.items() if digest in has}
        elif "stored" in message:  # the checkpoint may refer to a file of frozen tensors
            self._check_frozen()
            tensors = {name: each for name, each in self._tensors().items() if name in self._frozen.digests}
            if sum(each.numel() * each.element_size() for each in tensors.values()) >= _LEAST_FILE_BYTES:
                left_out, answer["frozen"] = self._frozen.digests, self._frozen.file_name()
                if answer["frozen"] not in message["stored"]:
                    files.append(write_state({}, tensors, self._group))
        self._hand_over(answer, [self.save(message["whole"], left_out), *files])

    def _load_attached(self, message: Message) -> None:
        if "file" in message:
            memory = Memory(message["file"])
            memory.close()
            self.load(memory.map)

    def _replace(self, message: Message) -> None:
        self._load_attached(message)
        self._replica.sync.write()
        self._group.send({"kind": "loaded"})

    @property
    def _steps_per_epoch(self) -> int:
        """Of a scheduler that counts steps. It differs between workers with different numbers of ranks."""
        return self._batches.plan.steps or self._batches.plan.batches

    def save(self, with_weights: bool, left_out: dict[str, int] | None = None) -> Memory:
        """`with_weights`: including the tensors that workers average. `left_out`: frozen ones, with their digests."""
        replica, batches, outer = self._replica, self._batches, self._replica.sync.outer
        objects = {"optimizers": [each.state_dict() for each in replica.optimizers],
                   "carry": [each.state_dict() for each in self.carry], "data_epoch": batches.epoch,
                   "before": self._before, "outer": outer.state_dict() if outer is not None else None,
                   "order": batches.order.seed if batches.order is not None else None, "pace": self._steps_per_epoch,
                   "optimizer_weights": replica.optimizer_weights.state_dict(with_weights),
                   "parameter_types": [parameter_types(each) for each in replica.optimizers],
                   "rates": self._rates, "dataset": batches.plan.dataset, "turn": self.turn}
        if batches.stream is not None:
            objects["stream_places"] = batches.stream.state_dict()
        objects["extras"] = {name: each.state_dict() for name, each in self.extras.items()}
        tensors = self._tensors()
        if not with_weights and self._group.ranks.rank == 0:  # rank 0 chooses for all
            tensors = _not_averaged(tensors, replica.sync.buffer.slots)
        if left_out:
            tensors = {name: each for name, each in tensors.items() if name not in left_out}
            if not with_weights:  # the sidecar adds them to a checkpoint when it loads that
                objects["left_out"] = left_out
        return write_state(objects, tensors, self._group)

    def load(self, data: mmap.mmap) -> None:
        objects, tensors = read_state(data)
        replica, batches = self._replica, self._batches
        load_models(replica.models, tensors)
        self._check_frozen(loaded=tensors)
        for name, digest in objects.get("left_out", {}).items():
            if self._frozen.digests.get(name) != digest:
                raise Error(f"the frozen tensor {name} was not transferred because this worker had the same one, but "
                            "it has changed since")
        alike = objects.get("pace", self._steps_per_epoch) == self._steps_per_epoch
        # The schedulers of a worker of another size count other steps, so this one keeps its own.
        kept = [] if alike else [each for each in self.carry if is_scheduler(each)]
        if not alike:
            self._keep_rates(objects, kept)
        if objects.get("dataset", batches.plan.dataset) != batches.plan.dataset:
            warnings.warn(f"the training set has {batches.plan.dataset} samples, but the job began with "
                          f"{objects['dataset']}; some samples will be repeated and others skipped", stacklevel=2)
        with replica.optimizer_weights.loading(objects.get("optimizer_weights")):
            types = objects.get("parameter_types", [None] * len(replica.optimizers))
            for optimizer, state, saved_types in zip(replica.optimizers, objects["optimizers"], types, strict=True):
                load_optimizer(optimizer, state, saved_types, replica.optimizer_weights.has_masters_in_state(optimizer))
        for own, state in zip(self.carry, objects["carry"], strict=True):
            if any(own is each for each in kept):
                follow(own, min(state["last_epoch"], objects["data_epoch"]))  # right for one that counts epochs
            elif state != {}:  # that of a disabled GradScaler, as on a CPU
                own.load_state_dict(copy.deepcopy(state))  # which may keep tensors of it
        self.recovery.repair_numbers()
        for name in sorted(self.extras.keys() & objects.get("extras", {}).keys()):
            self.extras[name].load_state_dict(objects["extras"][name])
        if replica.sync.outer is not None:
            replica.sync.outer.load_state_dict(objects.get("outer"))
        if batches.order is not None and objects.get("order") is not None:
            batches.order.reseed(objects["order"], batches.order.offset)
        if batches.stream is not None:
            batches.stream.load_state_dict(objects.get("stream_places"), objects.get("stream"))
        batches.skip_to(objects["data_epoch"])
        self._received, self.turn = True, objects.get("turn")
        self._went_back, self._loaded = replica.began, objects.get("before") if alike else None
        self._on_load()

    def _keep_rates(self, objects: dict[str, Any], schedulers: list[Any]) -> None:
        """Puts this script's learning rates into the state of a worker of another size.

        Rates that none of these schedulers sets are lowered by the factor by which that worker has lowered its own.
        """
        for optimizer, state, own_rates, rates in zip(self._replica.optimizers, objects["optimizers"], self._rates,
                                                      objects["rates"], strict=True):
            scheduled = any(unwrap(each.optimizer) is optimizer for each in schedulers)
            for own, group, own_rate, rate in zip(optimizer.param_groups, state["param_groups"], own_rates, rates,
                                                  strict=False):
                if scheduled:
                    group.update({name: value for name, value in own.items() if name.endswith("lr")})
                elif rate > 0:
                    group["lr"] = group["lr"] * (own_rate / rate)

    def epochs(self, count: int, needed: Callable[[], int]) -> Iterator[int]:
        """The epochs of the script's loop. Schedulers that it steps once an epoch are kept at the job's epoch.

        `needed` returns the first epoch that must not be skipped even if this worker has no batches in it.
        """
        batches = self._batches
        last = batches.epoch - 1  # that of a donor, of a checkpoint, or of the script's own start
        own_start = not self._received
        while (draw := batches.peek(wait=True)) is not None or max(needed(), last + 1) < batches.epochs_begun():
            epoch = min(draw.epoch if draw is not None else count, needed())
            if own_start:  # that of the job may be lower
                last, own_start = min(last, epoch - 1), False
            due = min(last + 1, count - 1) if self._went_back else last + 1
            if due >= count:
                return
            if self._loaded is not None and (not self._went_back or epoch == batches.epoch):
                self._undo_last_step(self._loaded)
            self._went_back, self._loaded = False, None
            batches.begin_epoch(last := max(epoch, due))
            self._skip_epochs(due, last)
            self._before = [_snapshot(each) if is_scheduler(each) and each.last_epoch == last else None
                            for each in self.carry]
            yield last
        self._skip_epochs(last + 1, batches.done_by_job() // batches.plan.batches)

    def _skip_epochs(self, first: int, end: int) -> None:
        """Steps the schedulers that count epochs through those that passed without this worker."""
        for scheduler in self.carry:
            if is_scheduler(scheduler) and scheduler.last_epoch == first:
                follow(scheduler, end)

    def _undo_last_step(self, before: list[Any]) -> None:
        """For schedulers that the donor had already stepped for the next epoch."""
        for scheduler, state in zip(self.carry, before, strict=True):
            if state is not None and scheduler.last_epoch == state[0]["last_epoch"] + 1:
                scheduler.load_state_dict(state[0])
                for group, values in zip(scheduler.optimizer.param_groups, state[1], strict=True):
                    group.update(settings_for(group, {key: values[key] for key in values if key not in PROGRESS}))


def _not_averaged(tensors: dict[str, torch.Tensor], averaged: list[Slot]) -> dict[str, torch.Tensor]:
    # Tied weights have several names.
    seen = {address(tensors[each.name]) for each in averaged if each.name in tensors}
    rest = {}
    for name, tensor in tensors.items():
        if (place := address(tensor)) not in seen or not tensor.numel():
            seen.add(place)
            rest[name] = tensor
    return rest


def _snapshot(scheduler: Any) -> list[Any]:
    """The scheduler's state, and the rates that it has set."""
    return copy.deepcopy([scheduler.state_dict(), [{key: value for key, value in group.items() if key != "params"}
                                                   for group in scheduler.optimizer.param_groups]])
