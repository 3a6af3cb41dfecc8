"""This worker's copy of the model: its optimisers, their steps, and what the sidecar learns of them."""

import json
import math
import time
from collections.abc import Callable
from typing import Any

import torch
from torch.optim.optimizer import register_optimizer_step_post_hook

from .._compat import shards, until_job_ends
from .._compat.torch import around_step
from .._sidecar.connection import Connection
from .._sidecar.protocol import Memory, Message
from .._types import Error, Options, Unsupported
from .buffer import SharedBuffer
from .optimizer_weights import OptimizerWeights
from .probe import parameters
from .rates import StepRates
from .reset import OptimizerReset
from .schedule_free import is_wrapper
from .steps import ScaledRates, UnreportedSteps, is_capturing, rate_factor
from .sync import ExchangePlan, WeightSync

_LOSS_SECONDS = 1.0  # between two reports of the loss
_FIRST_STEPS = 3  # of each optimiser, after which its state and the activations have been in memory together


class Replica:
    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self.models: list[torch.nn.Module] = []
        self.optimizers: list[torch.optim.Optimizer] = []
        self.began = False  # the models have the job's weights
        self.optimizer_weights = OptimizerWeights()
        self._options = Options()
        self._lr_scale = ""  # the job's, which overrides that of the options
        self._sync: WeightSync | None = None
        self._unreported = UnreportedSteps([])
        self._resets: list[OptimizerReset] = []  # one for each optimiser
        self._rates = StepRates([])
        self._parameters: set[int] = set()  # their id()
        self._groups = 0  # of parameters, when training began
        self._steps = self._reported_steps = 0
        self._loss: Any = None  # a number or a tensor
        self._loss_reported_at = -math.inf

    @property
    def sync(self) -> WeightSync:
        """From `begin` on."""
        assert self._sync is not None
        return self._sync

    def join(self, models: list[torch.nn.Module], optimizers: list[torch.optim.Optimizer], options: Options,
             on_step: Callable[[torch.optim.Optimizer], None], paused: Callable[[], bool]) -> None:
        """`on_step` is called after each step of an optimiser. While `paused`, steps have a learning rate of 0."""
        def factor() -> float:
            return 0.0 if paused() else rate_factor(self._lr_scale or options.lr_scale, self._connection.workers)

        shards.check_supported(models, optimizers)
        shards.reshard(shards.fsdp_modules(models))
        self.models, self.optimizers, self._options = models, optimizers, options
        self._parameters = {id(each) for model in models for each in model.parameters()}
        self._unreported = UnreportedSteps(optimizers)
        self._rates = StepRates(optimizers)
        until_job_ends(register_optimizer_step_post_hook(self._reject_other_optimizer))
        for optimizer in optimizers:
            ScaledRates(optimizer, factor)
            self._watch(optimizer, on_step)

    def _watch(self, optimizer: torch.optim.Optimizer, on_step: Callable[[torch.optim.Optimizer], None]) -> None:
        def before() -> Callable[[], None] | None:
            if not self.began or is_capturing():
                return None
            self.optimizer_weights.before_step(optimizer)
            return self.optimizer_weights.begin_swap_check(optimizer) if self._connection.workers > 1 else None

        def after() -> None:
            if not is_capturing():
                self.optimizer_weights.after_step(optimizer)
                on_step(optimizer)

        around_step(optimizer, before, after)

    def _reject_other_optimizer(self, optimizer: torch.optim.Optimizer, *_: object) -> None:
        if any(is_wrapper(each) and vars(each)["base"] is optimizer for each in self.optimizers):
            return
        if optimizer not in self.optimizers and any(id(each) in self._parameters for group in optimizer.param_groups
                                                    for each in group["params"]):
            raise Unsupported("this optimizer updates the model but was not passed to join(); create all optimizers "
                              "before join() and pass them in a list. To change a learning rate, set it in "
                              "param_groups")

    def begin(self, step_samples: int, data: Message) -> None:
        """Describes the model and the `data` to the job, and waits for the job's weights."""
        shards.reshard(shards.fsdp_modules(self.models))
        self.optimizer_weights = OptimizerWeights(self.models, self.optimizers)
        self._resets = [OptimizerReset(each) for each in self.optimizers]
        connection, group = self._connection, self._connection.group
        self._groups = sum(len(each.param_groups) for each in self.optimizers)
        buffer = SharedBuffer(self.models, step_samples, self._options.exchange_frozen, group, self.optimizer_weights)
        sync = self._sync = WeightSync(buffer, self._options, group,
                                       lambda fields: group.send({"kind": "post", **fields, **self.report()}))
        connection.on("next", self._follow_plan)
        connection.on("box", self._follow_plan)
        connection.on("box", lambda message: sync.receive(message["add"]))
        connection.on("mixed", lambda _: sync.note_mixed())
        connection.on("post", lambda _: sync.return_buffer())
        sync.write()
        text = json.dumps({"tensors": buffer.describe(), **data, "every": math.ceil(min(sync.own_every or 0, 2**31))})
        model = Memory.make(len(text), text.encode())  # it may be too long for a message
        group.send({"kind": "model"}, [model.file, buffer.memory.file])
        model.close()
        group.wait_for("box")
        self.began = True

    def _follow_plan(self, message: Message) -> None:
        plan = message["plan"]
        self._lr_scale = plan["lr_scale"]
        self.sync.follow(ExchangePlan(plan["every"], plan["fetches"], plan["wait"]))

    def reset_optimizers(self, discarded: bool = False) -> None:
        """`discarded`: the sidecar's weights are about to replace the model's."""
        for optimizer, each in zip(self.optimizers, self._resets, strict=True):
            each.reset(self.optimizer_weights.keys_in_state(optimizer))
        self.optimizer_weights.restart(discarded)
        if self.sync.outer is not None:
            self.sync.outer.load_state_dict(None)

    def discard_steps(self) -> None:
        """The sidecar has discarded an update. Drops all that was computed from those weights."""
        self.reset_optimizers(discarded=True)
        self.sync.discard_steps()
        for owned in (*(each.parameters() for each in self.models), *map(parameters, self.optimizers)):
            for gradient in (each.grad for each in owned if each.grad is not None):  # which the script may accumulate
                gradient.detach().zero_()

    def note_batch(self) -> None:
        """The script gets a batch."""
        self._unreported.note_batch(self.sync.buffer.uses)

    def note_step(self) -> None:
        """An optimiser has changed the weights."""
        if not self.began:
            raise Error("optimizer.step() was called before the loop over grapevine.epochs(n) or grapevine.steps(n)")
        if sum(len(each.param_groups) for each in self.optimizers) != self._groups:
            raise Unsupported("a parameter group was added after the first epoch began, so workers that join later "
                              "would not have it; create all groups before join(), and freeze them until needed")
        self._unreported.note_step()
        self._rates.note_step(rate_factor(self._lr_scale or self._options.lr_scale, self._connection.workers))
        if (outer := self.sync.outer) is not None and outer.is_next:
            self._rates.note_outer_step(outer.every)
        self._steps += 1
        if self._steps == _FIRST_STEPS * len(self.optimizers):
            self.sync.buffer.enlarge()
        with self._connection.uninterrupted():
            self.sync.note_step()

    def note_loss(self, loss: Any) -> None:
        # It is read later, when a CUDA graph may have reused the memory of its output.
        self._loss = shards.local(loss).clone() if isinstance(loss, torch.Tensor) else loss

    def report(self) -> Message:
        """What has happened since the last call."""
        steps, self._reported_steps = self._steps - self._reported_steps, self._steps
        report: Message = {"steps": steps, "step_seconds": self.sync.step_seconds, **self._rates.report(),
                           "learning_rate": float(self.optimizers[0].param_groups[0]["lr"])}
        now = time.monotonic()
        if self._loss is not None and now - self._loss_reported_at >= _LOSS_SECONDS:
            self._loss_reported_at = now
            if math.isfinite(loss := float(self._loss)):  # waits for a GPU
                report["loss"] = loss
        return report
