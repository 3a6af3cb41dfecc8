"""The package's calls in a process that is a member of a job."""

from __future__ import annotations

import copy
import itertools
import mmap
import signal
import threading
import warnings
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import torch
from torch.utils.data import DataLoader

from .._accepted import check_advance, check_first_set, is_scheduler
from .._data.loader import make_loader, share
from .._options import Options, unwrap
from .._result import as_result, show
from .._sidecar import torchrun as _torchrun
from .._sidecar.memory import Memory
from .._status import Status
from .._weights import shards as _shards
from .._weights import state as _state
from .._weights.buffer import model_tensors
from .member import Member, batches_tracked, normalisations
from .schedules import Schedules, follow

_STATISTICS_BATCHES = 100  # that normalisation statistics are estimated from


def _where(tensor: torch.Tensor) -> tuple[int, torch.Size]:
    return _shards.local(tensor).data_ptr(), tensor.shape


class Gossip:
    def __init__(self) -> None:
        self.member = Member(self._save, self._load)
        _torchrun.set_up()
        self._rates: list[list[float]] = []  # as the script has set them, by optimiser and group
        self._carry: list[Any] = []
        self._batches: Iterable[Any] | None = None
        self._went_back = False  # to a checkpoint, perhaps, whose batches are to be made again
        self._before: list[Any] | None = None  # the schedule as the script's epoch began
        self._loaded: list[Any] | None = None  # that of a state which was loaded
        self._schedules: Schedules | None = None
        self.estimates = True  # normalisation statistics, at the end, from batches of the training set
        self.steps_per_epoch: int | None = None  # of the loop's schedules; None: one for each batch
        self._handles_sigterm = (threading.current_thread() is threading.main_thread()
                                 and signal.getsignal(signal.SIGTERM) == signal.SIG_DFL)
        self.handle_sigterm()

    def handle_sigterm(self) -> None:
        """Unless the script had a handler of its own."""
        if self._handles_sigterm:
            signal.signal(signal.SIGTERM, self._on_sigterm)

    def _pace(self) -> int:
        """How often a schedule by step is stepped in an epoch. It differs between members of different sizes."""
        assert self.member.plan is not None
        return self.steps_per_epoch or self.member.plan.batches

    def _save(self, whole: bool) -> Memory:
        member = self.member
        assert member.plan is not None
        outer = member.weights.outer if member.weights is not None else None
        objects = {"optimizers": [each.state_dict() for each in member.optimizers],
                   "carry": [each.state_dict() for each in self._carry], "data_epoch": member.data_epoch,
                   "before": self._before, "outer": outer.state_dict() if outer is not None else None,
                   "order": member.order.seed if member.order is not None else None, "pace": self._pace(),
                   "rates": self._rates, "dataset": member.plan.dataset}
        every = whole or member.group.ranks.rank > 0  # rank 0 chooses for all
        return _state.write(objects, dict(model_tensors(member.models)) if every else self._rest(), member.group)

    def _rest(self) -> dict[str, torch.Tensor]:
        """What a process that joins gets of the model beside the weights that members average."""
        tensors = dict(model_tensors(self.member.models))
        # Tied weights have several names.
        seen = {_where(tensors[name]) for name in self.member.averaged & tensors.keys()}
        rest = {}
        for name, tensor in tensors.items():
            if (place := _where(tensor)) not in seen or not tensor.numel():
                seen.add(place)
                rest[name] = tensor
        return rest

    def _load(self, data: mmap.mmap) -> None:
        objects, tensors = _state.read(data)
        member = self.member
        assert member.plan is not None
        _state.load_models(member.models, tensors)
        alike = objects.get("pace", self._pace()) == self._pace()
        # The schedules of a member of another size count other steps. This one's own then follow the job.
        kept = [] if alike else [each for each in self._carry if is_scheduler(each)]
        if not alike:
            self._keep_rates(objects, kept)
        if objects.get("dataset", member.plan.dataset) != member.plan.dataset:
            warnings.warn(f"the training set has {member.plan.dataset} samples, but the job began with "
                          f"{objects['dataset']}: some will come twice, and others not at all", stacklevel=2)
        for optimizer, state in zip(member.optimizers, objects["optimizers"], strict=True):
            _state.load_optimizer(optimizer, state)
        for own, state in zip(self._carry, objects["carry"], strict=True):
            if any(own is each for each in kept):
                follow(own, min(state["last_epoch"], objects["data_epoch"]))  # right for one that counts epochs
            elif state != {}:  # that of a GradScaler which is disabled, as on a CPU
                own.load_state_dict(copy.deepcopy(state))  # which may keep tensors of it
        if member.weights is not None and member.weights.outer is not None:
            member.weights.outer.load_state_dict(objects.get("outer"))
        if member.order is not None and objects.get("order") is not None:
            member.order.seed = objects["order"]
        member.data_epoch = max(member.data_epoch, objects["data_epoch"])
        self._went_back = member.began
        if self._schedules is not None:
            self._schedules.go_back()
        self._loaded = objects.get("before") if alike else None

    def _keep_rates(self, objects: dict[str, Any], schedulers: list[Any]) -> None:
        """Puts this script's learning rates into the state of a member of another size.

        Without one of these schedulers, they are lowered as far as that member has lowered its own.
        """
        for optimizer, state, own_rates, rates in zip(self.member.optimizers, objects["optimizers"], self._rates,
                                                      objects["rates"], strict=True):
            scheduled = any(unwrap(each.optimizer) is optimizer for each in schedulers)
            for own, group, own_rate, rate in zip(optimizer.param_groups, state["param_groups"], own_rates, rates,
                                                  strict=False):
                if scheduled:
                    group.update({name: value for name, value in own.items() if name.endswith("lr")})
                elif rate > 0:
                    group["lr"] = group["lr"] * (own_rate / rate)

    def _on_sigterm(self, *_: object) -> None:
        if self.member.handed_in:  # what follows finish() is not done yet, so another script has to do it
            raise SystemExit(128 + signal.SIGTERM)
        self.member.end()

    @property
    def joined(self) -> bool:
        return bool(self.member.models)

    def join(self, models: list[torch.nn.Module], optimizers: list[torch.optim.Optimizer], carry: list[Any],
             options: Options) -> None:
        self._carry = carry
        self._rates = [[float(group["lr"]) for group in each.param_groups] for each in optimizers]
        self.member.join(models, optimizers, options)

    def loader(self, dataset: Any, batch_size: int, **options: Any) -> DataLoader[Any]:
        check_first_set("loader", self._batches is not None)
        loader = make_loader(self.member, dataset, batch_size, **options)
        # Random whole batches, whatever the script's order is, so that a few of them are enough for an estimate.
        self._batches = DataLoader(dataset, batch_size, shuffle=True, drop_last=len(dataset) > batch_size,
                                   collate_fn=loader.collate_fn)
        return loader

    def share(self, batches: Iterable[Any], length: int | None) -> Iterable[Any]:
        check_first_set("share", self._batches is not None)
        self._batches = shared = share(self.member, batches, length)
        return shared

    def epochs(self, count: int) -> Iterator[int]:
        member = self.member
        first = {id(each): each.last_epoch for each in self._carry if is_scheduler(each)}  # not 0 if the script resumes
        member.begin(count)
        self._schedules = Schedules(member, count, first)
        last = member.data_epoch - 1  # a donor's, or a checkpoint's, where this process began with one
        while (draw := member.peek(wait=True)) is not None:
            due = min(last + 1, count - 1) if self._went_back else last + 1
            if due >= count:
                return
            if self._loaded is not None and (not self._went_back or draw.data_epoch == member.data_epoch):
                self._begin_epoch_again(self._loaded)
            self._went_back, self._loaded = False, None
            member.data_epoch = max(draw.data_epoch, due)
            self._catch_up(due)
            last = member.data_epoch
            member.trains = True
            self._before = self._schedule()
            yield last

    def _schedule(self) -> list[Any]:
        """The state of each scheduler that is stepped once an epoch, and the rates that it has set."""
        return [copy.deepcopy([each.state_dict(), [{key: value for key, value in group.items() if key != "params"}
                                                   for group in each.optimizer.param_groups]])
                if is_scheduler(each) and each.last_epoch == self.member.data_epoch else None for each in self._carry]

    def _begin_epoch_again(self, before: list[Any]) -> None:
        """Takes back the last step of schedulers whose script had made it for the epoch after this one."""
        for scheduler, state in zip(self._carry, before, strict=True):
            if state is not None and scheduler.last_epoch == state[0]["last_epoch"] + 1:
                scheduler.load_state_dict(state[0])
                for group, values in zip(scheduler.optimizer.param_groups, state[1], strict=True):
                    group.update(_state.settings_for(group, values))

    def _catch_up(self, due: int) -> None:
        """Steps schedulers that the script steps once an epoch for the epochs that passed without this member."""
        for scheduler in self._carry:
            if is_scheduler(scheduler) and scheduler.last_epoch == due:
                follow(scheduler, self.member.data_epoch)

    def advance(self, scheduler: Any) -> None:
        check_advance(unwrap(scheduler), self._batches is not None)
        if self._schedules is not None:  # else no batch is made yet
            self._schedules.advance(scheduler)

    def stepped(self) -> None:
        self.member.note_step()

    def turn(self) -> bool:
        return self.member.has_turn()

    def log(self, numbers: dict[str, Any]) -> None:
        if "loss" in numbers:
            loss = numbers["loss"]
            # It is read later, when a CUDA graph may have reused the memory of its output.
            self.member.loss = _shards.local(loss).clone() if isinstance(loss, torch.Tensor) else loss

    def leave(self) -> None:
        self.member.leave()

    def status(self) -> Status:
        if not self.member.began:
            return Status(member=self.member.member_id(), members=self.member.members, data_epoch=0, progress=0.0,
                          exchanges=0, staleness=0.0, distance=0.0, alone=False)
        told = self.member.status()
        return Status(member=told["member"], members=told["members"], data_epoch=self.member.data_epoch,
                      progress=told["progress"], exchanges=told["exchanges"], staleness=told["staleness"],
                      distance=told["distance"], alone=False)

    def finish(self, evaluate: Callable[[], Any] | None) -> None:
        self.member.gather()
        self.hand_in(lambda: self._evaluate(evaluate))

    def hand_in(self, evaluate: Callable[[], Any]) -> None:
        """Sends the job's final model, as it is here, and its result."""
        try:
            result = as_result(evaluate())
        except Exception:
            self.member.hand_in({})  # the model is to be saved all the same
            raise
        self.member.hand_in(result)
        if self.member.group.ranks.rank == 0:
            show(result)

    def _evaluate(self, evaluate: Callable[[], Any] | None) -> Any:
        for model in self.member.models:
            self._estimate_statistics(model)
        return evaluate() if evaluate else None

    def _estimate_statistics(self, model: torch.nn.Module) -> None:
        """Estimates the normalisation statistics again: the members' average is not right for the averaged model."""
        # Layers that the script keeps in eval() have trained with their statistics, so those stay.
        estimated = [layer for layer in normalisations(model) if batches_tracked(layer) != self.member.tracked[layer]]
        if not estimated or not self.estimates or self._batches is None:
            return
        before = [(module, module.training) for module in model.modules()]
        momenta = [layer.momentum for layer in estimated]
        device = next(model.parameters()).device
        model.eval()
        try:
            for layer in estimated:
                layer.reset_running_stats()
                layer.momentum = None  # the mean of all batches
                layer.train()
            with torch.no_grad():
                for batch in itertools.islice(self._batches, _STATISTICS_BATCHES):
                    model((batch[0] if isinstance(batch, (list, tuple)) else batch).to(device))
        except Exception as error:  # the model may need other arguments than these
            self.member.restore()
            warnings.warn("normalisation statistics are only averaged over the members, not estimated again: the model "
                          f"cannot be called with the loader's batches ({error!r})", stacklevel=2)
        finally:
            for layer, momentum in zip(estimated, momenta, strict=True):
                layer.momentum = momentum
            for module, training in before:
                module.training = training
