"""This worker's copy of the model: its optimisers, their steps, and what the sidecar learns of them."""
from __future__ import annotations

import contextlib
import json
import math
from collections.abc import Callable
from typing import Any

import torch

from .._compat import shards
from .._optimizers.gpu_rates import GpuStepRates
from .._optimizers.measures import StepLength, StepRates
from .._optimizers.optimizer_weights import OptimizerWeights
from .._optimizers.reset import OptimizerReset
from .._optimizers.scales import StepScales
from .._optimizers.small_copy import parameters
from .._sidecar.connection import Connection
from .._sidecar.numbers import Numbers
from .._sidecar.protocol import Memory, Message
from .._sidecar.ranks import world_size
from .._types import Error, Options, Unsupported
from .buffer import SharedBuffer
from .changes import Changes, Constraints
from .limits import Limits
from .loads import Loads, digest_of
from .step_timer import StepTimer
from .steps import UnreportedSteps
from .sync import ExchangePlan, WeightSync
from .tensors import BufferRules, Slot, slots
from .training_streams import OnTrainingStreams
from .unfreezing import Unfreezing

_FIRST_STEPS = 3  # of each optimiser, after which its state and the activations have been in memory together
_FIRST_CHECK, _MOST_BETWEEN_CHECKS = 16, 2000  # steps; of what may deserve a warning


class Replica:
    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self.models: list[torch.nn.Module] = []
        self.optimizers: list[torch.optim.Optimizer] = []
        self.options = Options()  # from `take_settings` on, with those of the job
        self.buffers = BufferRules()  # likewise
        self.began = False  # the models have the job's weights
        self.optimizer_weights = OptimizerWeights()
        self.scales = StepScales()  # from `begin` on
        self.unfreezing = Unfreezing([], [], [], connection.group, None)
        self.averaged_frozen: list[Slot] = []  # from `take_settings` on
        self._sync: WeightSync | None = None
        self._streams: OnTrainingStreams | None = None  # only for a model on a GPU
        self._unreported = UnreportedSteps([], connection.warn)
        self._changes = Changes([], connection.warn)
        self.limits = Limits()
        self._in_step = False  # so the script's own constraint follows an exchange
        self._constraints = Constraints([], connection.group, int, int, self.limits)
        self.loads = Loads([], {})
        self._built: dict[str, list[int]] = {}
        self._resets: list[OptimizerReset] = []  # one for each optimiser
        self._rates = StepRates([])
        self._length = StepLength([])
        self._stepped: set[int] = set()  # the id() of the optimisers that have stepped in this iteration
        self._groups = 0  # of parameters, when training began
        self.steps = self._reported_steps = 0
        self._ended_at = 0  # `steps` at the end of the last iteration
        self._next_check = _FIRST_CHECK
        self._enlarges_at = 0  # the step after which the staging buffer may grow
        self.numbers = Numbers(connection)
        connection.on("next", self._follow_plan)
        connection.on("request_weights", lambda asked: self.sync.return_buffer(float32=asked["exact"]))
        connection.on("finalize", lambda _: self.before_evaluation())

    @property
    def sync(self) -> WeightSync:
        """From `begin` on."""
        assert self._sync is not None
        return self._sync

    @property
    def has_constraints(self) -> bool:
        """Whether the script changes the weights after its steps, as by a mask or a clamp."""
        return self._constraints.seen

    def join(self, models: list[torch.nn.Module], optimizers: list[torch.optim.Optimizer], options: Options) -> None:
        shards.check_supported(models, optimizers)
        shards.reshard(shards.fsdp_modules(models))
        self.models, self.optimizers, self.options = models, optimizers, options
        self._unreported = UnreportedSteps(optimizers, self._connection.warn)
        self._enlarges_at = _FIRST_STEPS * len(optimizers)

    def note_built(self) -> None:
        """The models are about to get a checkpoint's weights, before `begin`."""
        self._built = {each.name: digest_of([each]) for each in slots(self.models) if each.trained}

    def take_settings(self) -> None:
        """Once the job has assigned an id."""
        settings, own = self._connection.settings, self.options
        self.options = own._replace(exchange_frozen=settings.get("exchange_frozen", own.exchange_frozen))
        self.buffers = BufferRules((*own.local_buffers, *settings.get("local_buffers", ())),
                                   settings.get("averaged_buffers", ()))
        self.buffers.check(self.models)
        shards.reshard(shards.fsdp_modules(self.models))
        frozen, with_all = list(slots(self.models, frozen=True)), self.options.exchange_frozen
        self.unfreezing = Unfreezing(frozen, [each for each in slots(self.models) if each.trained], self.optimizers,
                                     self._connection.group, None if with_all else settings.get("unfrozen", ""))
        self.averaged_frozen = frozen if with_all else self.unfreezing.added

    def begin(self, step_samples: int, data: Message, left: Callable[[], int], job_step: Callable[[], int]) -> None:
        """Describes the model and the `data` to the job, and waits for the job's weights. `left`: see `_Looks`."""
        shards.reshard(shards.fsdp_modules(self.models))
        self.optimizer_weights = OptimizerWeights(self.models, self.optimizers)
        self._resets = [OptimizerReset(each) for each in self.optimizers]
        self.scales = StepScales(self.optimizers, world_size(), ramp=bool(self._connection.settings.get("lr_ramp")))
        group, options = self._connection.group, self.options
        self._groups = sum(len(each.param_groups) for each in self.optimizers)
        buffer = SharedBuffer(self.models, step_samples, self.averaged_frozen, group, self.optimizer_weights,
                              self.buffers, float32=bool(self._connection.settings.get("float32")))
        if buffer.gpus:
            self._connection.uninterrupted = self._streams = OnTrainingStreams(buffer.gpus, lambda: buffer.uses)
        self._rates = (GpuStepRates if buffer.gpus else StepRates)(self.optimizers)
        self._length = length = StepLength(self.optimizers)
        self._changes = Changes(self.unfreezing.not_averaged.values(), self._connection.warn)
        in_optimizers = {id(each) for some in map(parameters, self.optimizers) for each in some}
        trained = [each for each in buffer.slots if id(each.full()) in in_optimizers]
        self._constraints = Constraints(trained, group, left, lambda: buffer.uses, self.limits)
        self.loads = Loads(trained, self._built)
        sync = self._sync = WeightSync(
            buffer, group, lambda fields: group.send({"kind": "weights", **fields, **length.report(), **self.report(),
                                                      "job_step": job_step()}),
            self._before_put, self._around_add, StepTimer(buffer.gpus))
        sync.write()
        buffer.stopped_seconds()  # the first copy allocates the memory, so it says nothing about later ones
        text = json.dumps({"tensors": buffer.describe(), "unfrozen": len(self.unfreezing.added), **data,
                           "every": math.ceil(min(options.every or 0, 2**31)), "coded": buffer.coded})
        model = Memory.make(len(text), text.encode())  # it may be too long for a message
        group.send({"kind": "model"}, [model.file, buffer.memory.file])
        model.close()
        group.wait_for("buffer")
        self.limits.begin(trained)
        self.began = True

    def _before_put(self) -> None:
        self._length.take()
        self._rates.take()
        self.numbers.take()

    def _around_add(self) -> contextlib.AbstractContextManager[None]:
        applies = self._connection.had_peers and not self._in_step
        return self.limits.around_add() if applies else contextlib.nullcontext()

    def receive(self, message: Message) -> None:
        """The sidecar has handed over the buffer."""
        self._follow_plan(message)
        self.sync.receive(message["add"], message.get("changes"), message.get("next_part"))
        if not (message["add"] or message.get("discarded")):
            self._changes.restart()
        if self._connection.had_peers and any(isinstance(each, torch.optim.LBFGS) for each in self.optimizers):
            self._connection.warn("OptimizerNeedsOneWorker", "LBFGS estimates the curvature from its own steps, and "
                                  "exchanges falsify that, so it may diverge; use one worker or another optimizer")

    def _follow_plan(self, message: Message) -> None:
        plan = message["plan"]
        self.scales.lr_scale, self.scales.workers = plan["lr_scale"] or self.options.lr_scale, self._connection.workers
        self.sync.follow(ExchangePlan(plan["every"], plan["wait"]))
        self.sync.buffer.optimizer_weights.additions_apart = max(1, plan["exchange_steps"] / plan["every"])

    def reset_optimizers(self, discarded: bool = False) -> None:
        """`discarded`: the sidecar's weights are about to replace the model's."""
        for optimizer, each in zip(self.optimizers, self._resets, strict=True):
            each.reset(self.optimizer_weights.keys_in_state(optimizer))
        self.optimizer_weights.restart(discarded)
        self.scales.forget_gradients()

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

    def note_gradients(self, optimizer: Any) -> None:
        """The weights and the gradients are as this optimiser is about to use them."""
        self.scales.note_gradients(optimizer)
        self._constraints.compare()

    def before_step(self, optimizer: Any) -> None:
        """A script may make many steps with one batch. Each further one of an optimiser begins a new iteration."""
        if not self.began:
            return
        if id(optimizer) in self._stepped:
            self.end_iteration()
        self._stepped.add(id(optimizer))
        self.optimizer_weights.before_step(optimizer)
        self._length.before_step(optimizer, samples=self._connection.had_peers)  # else no update is rejected

    def after_step(self, optimizer: Any) -> None:
        self._length.after_step()
        self.scales.after_step(optimizer)
        self.optimizer_weights.after_step(optimizer)

    def note_step(self) -> None:
        """The weights have changed by a step that counts."""
        if not self.began:
            raise Error("optimizer.step() was called before the loop over grapevine.epochs(n) or grapevine.steps(n)")
        if sum(len(each.param_groups) for each in self.optimizers) != self._groups:
            raise Unsupported("a parameter group was added after the first epoch began, so workers that join later "
                              "would not have it; create all groups before training, and freeze them until needed")
        self.unfreezing.note_step()
        if self._streams is not None:
            self._streams.note_step()
        self._unreported.note_step()
        self._rates.note_step(self.scales.of)
        self.steps += 1
        if self.steps == self._enlarges_at:
            self.sync.buffer.enlarge()
        if self.steps == self._next_check:
            self._next_check += min(self.steps, _MOST_BETWEEN_CHECKS)
            self.check()
        is_first = len(self._stepped) <= 1
        if is_first:
            self.scales.advance_ramp()
        if is_first and self._connection.had_peers:
            self._constraints.begin_iteration()
        with self._connection.uninterrupted:
            self._in_step = True
            self.scales.update(self._connection.group.agree)
            self.sync.note_step()
            if is_first and self._connection.workers > 1:  # a single worker has no exchanges that its lead could delay
                self.sync.wait_for_previous_step()
            if not self._constraints.possible:
                self.sync.exchange()
            elif is_first:  # a constraint may follow any step of the iteration, and has to apply to the changes too
                self.sync.add_arrived()
            self._in_step = False
        self._constraints.sample(at_batch=False)

    def end_iteration(self) -> None:
        """The script comes for its next batch. It has applied any constraint to the weights."""
        if self.steps != self._ended_at:
            self._ended_at = self.steps
            with self._connection.uninterrupted:
                self._constraints.compare()
                self.limits.end_iteration()
                self.sync.exchange(may_add=False)
                self._constraints.sample(at_batch=True)
        self._stepped.clear()
        self.loads.forget()

    def before_evaluation(self) -> None:
        """Until its next step, the script may need more GPU memory than for training. A single rank may call it."""
        self.sync.buffer.shrink()
        self._enlarges_at = max(self._enlarges_at, self.steps + 1)

    def check(self) -> None:
        """Warns of what may go wrong when this model is averaged with others."""
        if self._connection.had_peers:
            shards.reshard(shards.fsdp_modules(self.models))
            self._changes.check()
            with_copies, unknown = self.optimizer_weights.doubtful()
            for name in with_copies:
                self._connection.warn("OptimizerMayUndoExchanges", f"{name} keeps a copy of the weights that grapevine "
                                      "cannot change; if its steps use that, they undo a part of each exchange")
            for name in unknown:
                self._connection.log_once(f"grapevine could not examine {name}; if it computes the weights from a "
                                          "state of its own, its steps undo the averaging with other workers")
            for each in self.scales.assumed if self.scales.lr_scale == "auto" else ():
                self._connection.log_once(f"grapevine could not examine {type(each).__name__}, and takes its weight "
                                          "decay for decoupled; if it is added to the gradient, set "
                                          "script.learningRateScaling=Sqrt")

    def report(self) -> Message:
        """What has happened since the last call."""
        steps, self._reported_steps = self.steps - self._reported_steps, self.steps
        return {"steps": steps, "step_seconds": self.sync.step_seconds, **self._rates.report(),
                "learning_rate": self._rates.first_rate(), **self.numbers.report()}
