"""The training state that goes to workers that join and into checkpoints."""
from __future__ import annotations

import array
import copy
import mmap
import pathlib
from collections.abc import Callable, Container
from dataclasses import dataclass
from typing import Any

import torch

from .._checks import is_scheduler
from .._compat.wrappers import unwrap
from .._data.batches import Batches
from .._optimizers.measures import rate_of
from .._optimizers.optimizer_weights import OptimizerWeights
from .._sidecar.connection import Connection
from .._sidecar.protocol import Memory, Message
from .._types import Error
from .._weights import checkpoint
from .._weights.frozen import FrozenTensors, address
from .._weights.replica import Replica
from .._weights.state import (
    in_own_order,
    load_models,
    load_optimizer,
    parameter_names,
    parameter_types,
    read_state,
    settings_for,
    write_state,
)
from .._weights.tensors import Slot, model_tensors, modules, slots
from . import carry as carried
from .given import Given
from .schedules import replay

_LEAST_FILE_BYTES = 16 << 20  # with fewer frozen tensors, each checkpoint has them itself
_SCHEDULED = ("momentum", "betas", "weight_decay")  # besides the learning rates


@dataclass
class EpochState:
    """What a hand-written loop over epochs has in a state. The loop and `StateTransfer.load` write it."""

    turn: int | None = None  # the first epoch whose turn() no chief has finished
    schedulers: list[Any] | None = None  # at the beginning of the script's epoch: see EpochSchedules.snapshot
    loaded_schedulers: list[Any] | None = None  # the same of a state that was loaded, until the loop has used it
    received: bool = False  # a donor's or a checkpoint's state


class StateTransfer:
    def __init__(self, connection: Connection, replica: Replica, batches: Batches, on_load: Callable[[], None]) -> None:
        self._group, self._warn, self._activity = connection.group, connection.warn, connection.activity
        self._replica, self._batches, self._on_load = replica, batches, on_load
        self.carry: list[Any] = []  # the script's other objects with a state_dict
        self.extras: dict[str, Any] = {}  # this package's objects with a state_dict; a state may lack any of them
        self.epochs = EpochState()
        self._has_weights = False  # from `load_weights`
        self.carried: Callable[[int], Any] = lambda at: carried.state_of(self.carry[at])  # see `ChiefCarry.state_of`
        self._rates: list[list[float]] = []  # as the script has set them, by optimiser and group
        self._names: list[list[str]] = []  # of each optimiser's parameters
        self._given = Given([], [], batches, self._warn)
        self._frozen = FrozenTensors(self._group)
        connection.on("load", self._replace)

    def join(self, carry: list[Any]) -> None:
        self.carry = carry
        for each in carry:
            carried.packed(each, {})
        self._given = Given(self._replica.optimizers, carry, self._batches, self._warn)
        self._names = [parameter_names(self._replica.models, each) for each in self._replica.optimizers]
        self._rates = [[rate_of(group) or 0.0 for group in each.param_groups] for each in self._replica.optimizers]

    def find_frozen(self) -> list[int]:
        """Call it before training begins. Returns the digests of the tensors that a donor need not send."""
        replica = self._replica
        averaged = [*slots(replica.models, buffers=replica.buffers), *replica.averaged_frozen]
        self._frozen.find(self._tensors(), {each.name for each in averaged if each.is_averaged})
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

    def send(self, message: Message, report: Message) -> None:
        """Answers a request of the sidecar. `report`: further fields of the answer."""
        with self._activity.working_on_state():
            self._send(message, report)

    def _send(self, message: Message, report: Message) -> None:
        answer = {"kind": "state", "whole": message["whole"], **report}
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
        self._hand_over(answer, [self.save(message["whole"], left_out, message.get("untrained", False)), *files])

    def load_attached(self, message: Message, resumes: bool = False) -> None:
        if "file" in message:
            memory = Memory(message["file"])
            memory.close()
            with self._activity.working_on_state():
                if not (path := message.get("weights_of")):
                    self.load(memory.map, resumes)
                elif not self._has_weights:  # the script may have changed them since
                    self.load_weights(path, self._replica.optimizer_weights, memory.map)

    @torch.inference_mode(False)
    def load_weights(self, path: str, masters: OptimizerWeights, data: mmap.mmap | None = None,
                     keep: Container[str] = ()) -> dict[str, torch.Tensor]:
        """Of another job's checkpoint, before the first step: see `checkpoint.load`."""
        tensors = checkpoint.load(self._replica.models, pathlib.Path(path), data, keep)
        self._has_weights = True
        with masters.loading(None):
            self._check_frozen(loaded=self._tensors())
        return tensors

    def _replace(self, message: Message) -> None:
        self.load_attached(message, resumes=True)
        with self._activity.working_on_state():
            self._replica.sync.write()
        self._group.send({"kind": "loaded"})

    @property
    def _steps_per_epoch(self) -> int:
        """Of a scheduler that counts steps. It differs between workers with different numbers of ranks."""
        return self._batches.plan.steps or self._batches.plan.batches

    @property
    def _samples_per_step(self) -> int:
        plan = self._batches.plan
        return plan.batch_size * plan.parts * round(plan.batches / self._steps_per_epoch)

    def _counts_steps_alike(self, objects: dict[str, Any]) -> bool:
        """Like the worker that has written this state. A job that counts only steps is one epoch of any length."""
        plan = self._batches.plan
        return bool(objects.get("pace", self._steps_per_epoch) == self._steps_per_epoch
                    or plan.total == plan.batches and objects.get("samples_per_step", 1) == self._samples_per_step)

    def save(self, with_weights: bool, left_out: dict[str, int] | None = None, untrained: bool = False) -> Memory:
        """`with_weights`: including the tensors that workers average. `left_out`: frozen ones, with their digests.

        `untrained`: for a worker that starts with the initial weights, and so keeps its optimisers' state.
        """
        replica, batches = self._replica, self._batches
        for each in self.carry:
            carried.packed(each, {})
        carry = [self.carried(at) for at in range(len(self.carry))]
        objects = {"optimizers": [_scheduled(each) if untrained else each.state_dict() for each in replica.optimizers],
                   "carry": carry, "data_epoch": batches.epoch,
                   "before": self.epochs.schedulers or self.epochs.loaded_schedulers,  # before its first epoch
                   "world_size": batches.world,
                   "order": batches.order.seed if batches.order is not None else None, "pace": self._steps_per_epoch,
                   "optimizer_weights": None if untrained else replica.optimizer_weights.state_dict(with_weights),
                   "parameter_types": [parameter_types(each) for each in replica.optimizers],
                   "parameter_names": self._names, "given": self._given.record(),
                   "samples_per_step": self._samples_per_step, "ranks": self._group.ranks.size,
                   "rates": self._rates, "dataset": batches.plan.dataset, "turn": self.epochs.turn}
        objects["extra_states"] = {name: state for name, each in _with_extra_state(replica.models)
                                   if not isinstance(state := each.get_extra_state(), torch.Tensor)}
        if untrained:
            objects["untrained"] = True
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

    @torch.inference_mode(False)  # the next step changes the tensors that it makes
    def load(self, data: mmap.mmap, resumes: bool = False) -> None:
        """`resumes`: it is a checkpoint, and no donor's state, so what the user has changed since takes effect.

        A checkpoint of an earlier release lacks the entries that are read with `get`, and may have unused ones.
        """
        objects, tensors = read_state(data)
        replica, batches = self._replica, self._batches
        if resumes:
            self._given.check(objects)
        load_models(replica.models, tensors)
        for name, module in _with_extra_state(replica.models):
            if name in objects.get("extra_states", ()):
                module.set_extra_state(copy.deepcopy(objects["extra_states"][name]))
        self._check_frozen(loaded=tensors)
        for name, digest in objects.get("left_out", {}).items():
            if self._frozen.digests.get(name) != digest:
                raise Error(f"the frozen tensor {name} was not transferred because this worker had the same one, but "
                            "it has changed since")
        alike = self._counts_steps_alike(objects)
        # The schedulers of a worker of another size count other steps, so this one keeps its own.
        kept = [] if alike else [each for each in self.carry if is_scheduler(each)]
        if not alike:
            self._keep_rates(objects, kept)
        if objects.get("dataset", batches.plan.dataset) != batches.plan.dataset:
            self._warn("DatasetResized", f"the training set has {batches.plan.dataset} samples, but the job began with "
                       f"{objects['dataset']}; some samples will be repeated and others skipped"
                       + resumes * " if it continues within an epoch")
        self._load_optimizers(objects)
        for number, (own, state) in enumerate(zip(self.carry, objects["carry"], strict=True)):
            if any(own is each for each in kept):
                replay(own, self._least_steps(state.get("last_epoch", 0), objects, resumes))
            elif not (resumes and self._given.replaces(number, objects.get("given"))):
                carried.load(own, state, f"carry.{number}", tensors)
        for name in sorted(self.extras.keys() & objects.get("extras", {}).keys()):
            self.extras[name].load_state_dict(objects["extras"][name])
        if batches.order is not None and objects.get("order") is not None:
            batches.order.reseed(objects["order"], batches.order.offset)
        if batches.stream is not None:
            batches.stream.load_state_dict(objects.get("stream_places"), objects.get("stream"))
        batches.skip_to(objects["data_epoch"])
        self.epochs.received, self.epochs.turn = True, objects.get("turn")
        if not resumes:
            self._given.take_from_donor(objects.get("given") if alike else None)
        else:
            self._given.apply(objects, with_rates=alike)
        self.epochs.loaded_schedulers = objects.get("before") if alike else None
        self._on_load()

    def _least_steps(self, steps: int, objects: dict[str, Any], resumes: bool) -> int:
        """Of a scheduler here, if it has made so many in a state whose epochs had another number of steps."""
        has_as_many_ranks = objects.get("ranks") == self._group.ranks.size  # accelerate makes a step for each
        if not (resumes and has_as_many_ranks) or steps <= objects["data_epoch"] + 1:
            return int(min(steps, objects["data_epoch"]))  # right for one that counts epochs
        epochs, rest = divmod(steps, objects["pace"])
        samples = objects["samples_per_step"]  # the job continues at the same sample of its epoch
        return int(epochs * self._steps_per_epoch + rest * samples // self._samples_per_step)

    def _load_optimizers(self, objects: dict[str, Any]) -> None:
        replica = self._replica
        if objects.get("untrained"):
            for optimizer, state in zip(replica.optimizers, objects["optimizers"], strict=True):
                for own, group in zip(optimizer.param_groups, copy.deepcopy(state["param_groups"]), strict=True):
                    own.update(settings_for(own, group))
            return
        with replica.optimizer_weights.loading(objects.get("optimizer_weights")):
            types = objects.get("parameter_types", [None] * len(replica.optimizers))
            saved = zip(objects["optimizers"], types, objects.get("parameter_names", self._names), strict=True)
            for optimizer, own_names, each in zip(replica.optimizers, self._names, saved, strict=True):
                load_optimizer(optimizer, *in_own_order(*each, own_names),
                               replica.optimizer_weights.has_masters_in_state(optimizer))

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


def _with_extra_state(models: list[torch.nn.Module]) -> list[tuple[str, torch.nn.Module]]:
    return [each for each in modules(models) if type(each[1]).get_extra_state is not torch.nn.Module.get_extra_state]


def _scheduled(optimizer: torch.optim.Optimizer) -> dict[str, Any]:
    """The part of its state that schedules set."""
    return {"param_groups": [{name: value for name, value in group.items() if name.endswith("lr") or name in _SCHEDULED}
                             for group in optimizer.param_groups]}


def _not_averaged(tensors: dict[str, torch.Tensor], averaged: list[Slot]) -> dict[str, torch.Tensor]:
    # Tied weights have several names.
    seen = {address(tensors.get(each.name, each.full())) for each in averaged if each.is_averaged}
    rest = {}
    for name, tensor in tensors.items():
        if (place := address(tensor)) not in seen or not tensor.numel():
            seen.add(place)
            rest[name] = tensor
    return rest
