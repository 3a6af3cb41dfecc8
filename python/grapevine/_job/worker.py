"""The package's calls in a process that a job has started."""
from __future__ import annotations

import atexit
import contextlib
import os
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

import torch
from torch.optim.lr_scheduler import ReduceLROnPlateau
from torch.utils.data import DataLoader

from .. import _checks as checks
from .._compat import shards, wrappers
from .._compat import torch as torch_compat
from .._data.batches import Batches
from .._data.loader import make_loader, share
from .._data.signals import shield_all_loaders
from .._optimizers.hooks import StepHooks, is_capturing
from .._optimizers.optimizer_weights import OptimizerWeights
from .._optimizers.scales import Scale
from .._sidecar.connection import Connection
from .._sidecar.process import record_error_for_torchrun
from .._sidecar.protocol import Message
from .._sidecar.ranks import ranks
from .._types import Options, Status, Unsupported
from .._weights import checkpoint
from .._weights.chief_buffers import ChiefBuffers
from .._weights.copies import Copies, under
from .._weights.health import tensors_in
from .._weights.replica import Replica
from . import carry as carried
from . import note_first_batch, note_loop
from .chief_carry import ChiefCarry
from .clock import Clock, Steps
from .decisions import Decisions
from .ending import Ending
from .epoch_loop import EpochLoop
from .gathers import Gathers
from .gpus import check_assigned_gpus, check_gpu_is_usable, device_name
from .initial_weights import InitialWeights
from .leaving import Leaving
from .loop_checks import AccumulationCheck, FirstInputs, OtherOptimizers
from .new_schedulers import NewSchedulers
from .plateaus import OtherPlateaus
from .recovery import Recovery
from .saves import Saves
from .schedules import EpochSchedules, LoopSchedules, Start
from .script_chief import ScriptChief
from .settings import Data, DataCheck
from .step_loop import StepLoop, plan_steps
from .summary import summary
from .transfer import StateTransfer

_RARE_STEPS = 5  # of the chief; freeing GPU memory for a more frequent `due` would keep copies from overlapping steps


class Worker:
    """Each rank has one. Its parts own the state, and only they change it."""

    def __init__(self) -> None:
        self.connection = Connection()
        self.replica = Replica(self.connection)
        self.batches = Batches(self.connection, self.replica, self._end_iteration)
        self.transfer = StateTransfer(self.connection, self.replica, self.batches, self._on_load)
        self.recovery = Recovery(self.connection, self.replica, self.transfer)
        self._initial = InitialWeights(self.connection, self.replica)
        self.ending = Ending(self.connection, self.replica, self.batches, self.recovery)
        self.leaving = Leaving(self.connection, self.replica, self.batches, self.recovery, self.ending)
        self.connection.on("buffer", self._on_buffer)
        self._hooks = StepHooks([], self._before_step, self._after_step)
        self._log = self.replica.numbers.add
        self._has_batches = False  # from `loader` or `share`
        self._has_loop = False  # from the call of `begin` on
        self._clock: Clock | None = None  # from `begin` on
        self._schedules: LoopSchedules | None = None
        self.decisions = Decisions([])  # from `register` on
        self._loop: EpochLoop | StepLoop | None = None  # None under a framework
        self._accumulation: AccumulationCheck | None = None
        self._buffers = ChiefBuffers(self.connection)
        self._gathers = Gathers(self.connection.activity)
        self._step_is_used = False  # by a loop over epochs
        self._averaged = False  # the last turn or iteration has begun with the final average
        self._stopped_at: int | None = None  # the step at which this script has ended the job early
        self._saves: Saves | None = None  # from the first batch on
        self.batches.on_start, self.batches.before_last = self._allow_writes, self._before_last_batch
        self._handled: BaseException | None = None  # the exception whose handler has the whole loop
        shield_all_loaders()
        atexit.register(record_error_for_torchrun)
        atexit.register(torch_compat.wait_for_gloo)

    @property
    def joined(self) -> bool:
        return bool(self.replica.models)

    def join(self, models: list[torch.nn.Module], optimizers: list[torch.optim.Optimizer], carry: list[Any],
             options: Options) -> None:
        """Before its loop, the script finds the weights of the job's checkpoint in its models.

        Those of `--from` take the place of the initial ones, also in the copies that it has made.
        """
        self.register(models, optimizers, carry, options)
        path, tensors = checkpoint.first_of_job(), checkpoint.newest_of_job()
        if path or tensors:
            self.replica.note_built()
        if path:
            self._load_first_weights(path)
        if tensors:
            with OptimizerWeights(models, optimizers).loading(None):
                checkpoint.load_before_loop(models, tensors)
            torch_compat.before_copies(models, self._warn_of_copy)

    def _load_first_weights(self, path: str) -> None:
        models = self.replica.models
        copies = list(map(Copies, models))
        tensors = self.transfer.load_weights(path, OptimizerWeights(models, self.replica.optimizers))
        for number, of_model in enumerate(copies):
            own = under(f"{number}." * (len(models) > 1), tensors)
            of_model.load(own)
            for each in self.transfer.carry:
                if of_model.load_listed(own, list(tensors_in(state := carried.state_of(each), "").values())):
                    carried.load(each, state, "", {})  # the state may have had copies

    def _warn_of_copy(self) -> None:
        if not self._has_loop:
            self.connection.warn("ModelCopied", "the script copies its model after join(), where a resumed job or a "
                                 "new worker has the weights of the last checkpoint; to keep a reference model or a "
                                 "moving average as it was, make it before join(), and pass it to that")

    def register(self, models: list[torch.nn.Module], optimizers: list[torch.optim.Optimizer], carry: list[Any],
                 options: Options) -> None:
        torch_compat.check()
        wrappers.check()
        check_gpu_is_usable()
        checks.check_join(self.joined, models, optimizers, carry, options)
        shards.check(models)
        self.replica.join(models, optimizers, options)
        self.transfer.join(carry)
        self.decisions = Decisions(optimizers, self.connection.warn)
        self.decisions.are_expected = any(isinstance(wrappers.unwrap(each), ReduceLROnPlateau) for each in carry)
        self._log = torch_compat.never_compiled(self._log)
        self._hooks = StepHooks(optimizers, self._before_step, self._after_step, self._rate_factor,
                                self._with_gradients, self.connection.warn)
        self._hooks.watch_others(models, OtherOptimizers(self.connection, self.batches).note_step)

    def _allow_writes(self) -> None:
        """What the script does from now on belongs to the training, and no longer to its start."""
        if self._saves is None:
            note_first_batch()
            self._saves = Saves(self.connection)

    def _rate_factor(self, optimizer: torch.optim.Optimizer) -> Scale:
        """A CUDA graph keeps the factor of its capture for all later batches."""
        if self.batches.extra and not is_capturing():
            return Scale(0.0)
        return Scale() if self._averaged else self.replica.scales.of(optimizer)

    def _with_gradients(self, optimizer: torch.optim.Optimizer) -> None:
        if not is_capturing():
            self.replica.note_gradients(optimizer)
            self._initial.note_step()

    def _before_step(self, optimizer: torch.optim.Optimizer) -> None:
        if not is_capturing():
            self.decisions.pause()
            self.replica.before_step(optimizer)

    def _after_step(self, optimizer: torch.optim.Optimizer) -> None:
        if is_capturing():
            return
        self.replica.after_step(optimizer)
        self.decisions.resume()
        self._count_step()

    def stepped(self) -> None:
        self._initial.note_step()
        self._count_step()
        self.replica.end_iteration()

    def _count_step(self) -> None:
        if self._averaged and not self.batches.in_pass:
            return
        if not self.batches.extra:
            self.batches.note_step()
            if not self._averaged:
                self.replica.note_step()
        if isinstance(self._loop, EpochLoop) and self._accumulation is not None:
            self._accumulation.note_step(self._step_is_used)
            self._loop.note_step()

    def _end_iteration(self) -> None:
        self._hooks.forget_failed_steps()
        self._gathers.end_iteration()
        self.replica.end_iteration()
        if not self.batches.over:
            self._buffers.follow()
        if isinstance(self._loop, EpochLoop):
            self._loop.end_iteration()
        self.leaving.end_iteration()

    def _on_buffer(self, message: Message) -> None:
        """The sidecar has handed over the buffer. The result is right only in this order."""
        self.recovery.before_weights(message)  # resets the optimisers, which the job's weights then go into
        self.transfer.load_attached(message)  # a donor's state, whose weights are in the buffer
        self.replica.receive(message)
        self.recovery.after_weights(message)
        self._initial.note_buffer(message)

    def _on_load(self) -> None:
        self.recovery.note_healthy()
        if self._clock is not None:
            self._clock.loads += 1

    def loader(self, dataset: Any, batch_size: int, **options: Any) -> DataLoader[Any]:
        checks.check_first_set("loader", self._has_batches)
        loader = make_loader(self.batches, dataset, batch_size, **options)
        self._has_batches = True
        return loader

    def share(self, batches: Iterable[Any], length: int | None, own_shards: bool) -> Iterable[Any]:
        checks.check_first_set("share", self._has_batches)
        wrappers.check()
        self.batches.own_shards = own_shards
        shared = share(self.batches, batches, length)
        self._has_batches = True
        return shared

    def begin(self, epochs: int, clock: Clock, extras: dict[str, Any]) -> ChiefCarry:
        """Tells the job what is trained here, and waits until this worker has the job's weights.

        `extras`: see `StateTransfer.extras`.
        """
        connection, plan, replica = self.connection, self.batches.plan, self.replica
        checks.check_first_epoch(replica.began, self.joined, plan.batch_size > 0)
        if ranks() != connection.group.ranks:
            raise Unsupported("call torch.distributed.init_process_group() before the first call of grapevine")
        connection.check_thread()
        self._has_loop = True
        note_loop()
        connection.wait_for_id()
        replica.take_settings()
        check_assigned_gpus(connection.warn)
        if self.batches.world > 1 and not connection.settings.get("gather_within_worker"):
            self._gathers.watch()
        if plan.dataset and plan.parts > 1:
            shards.check_data_parallel(replica.models)
        self._buffers.begin(replica.models, replica.buffers)
        same_data = DataCheck(connection, plan.batch_size, Data(*self.batches.selection, torch.initial_seed()))
        plateaus = OtherPlateaus(replica.optimizers, self.transfer.carry)
        carry = ChiefCarry(connection, [*self.transfer.carry, plateaus], lambda: replica.steps > 0)
        self.transfer.carried = carry.state_of
        self.transfer.extras = dict(settings=same_data, limits=replica.limits, unfrozen=replica.unfreezing,
                                    decisions=self.decisions, publications=carry.publications, plateaus=plateaus,
                                    **extras)
        if self.batches.order is not None:
            self.batches.order.note_carry(self.transfer.carry)
        self.recovery.note_healthy()
        data = {**self.batches.begin(epochs, clock.steps.accumulated), "frozen": self.transfer.find_frozen(),
                "device": device_name(replica.models, connection.group.ranks.size)}
        replica.begin(plan.batch_size * plan.parts * plan.together, data, self.batches.left_in_job,
                      lambda: clock.in_own_epoch)
        self._clock = clock
        replica.numbers.step = lambda: clock.step if self._loop is None else self._loop.step
        same_data.check()
        torch_compat.before_loads(lambda _: self.ending.before_load())
        connection.summarize(summary(replica, self.batches, clock.steps.total - clock.steps.made_by(plan.before),
                                     max(connection.replicas, connection.workers),
                                     connection.settings.get("every_steps")))
        if connection.group.ranks.size > 1:
            connection.group.ask({"kind": "status"})
        return carry

    def epochs(self, count: int, start: int = 0, max_steps: int | None = None, accumulate: int = 1) -> Iterator[int]:
        batches, warn = self.batches, self.connection.warn
        checks.check_first_epoch(self.replica.began, self.joined, batches.plan.batch_size > 0)
        steps = Steps(max(batches.plan.batches, 1), accumulate, 0)
        steps = steps._replace(total=count * steps.per_epoch)
        if max_steps is not None and max_steps < steps.total:
            steps, count = steps._replace(total=max_steps), -(-max_steps // steps.per_epoch)
            batches.end_at(steps.batches_for(max_steps))
        batches.start_at(start)
        by_epoch = EpochSchedules(self.transfer.carry, start)
        self._accumulation, self._step_is_used = AccumulationCheck(batches, accumulate, warn), max_steps is not None
        clock = Clock(batches, steps, -1)
        with self._around_loop(count, clock, lambda step: step / steps.per_epoch,
                               epoch_schedules=by_epoch) as (chief, schedules):
            self._loop = EpochLoop(self.connection, self.replica, batches, self.transfer, clock, chief, schedules,
                                   by_epoch)
            schedules.around_epoch_step = by_epoch.around_step
            with wrappers.intercepted_skipping(self._loop.skips):
                for epoch in self._loop.run(count):
                    yield epoch
                    self.replica.loads.forget()
                    if self._loop.has_left_at_share() and batches.in_this_pass < batches.room(batches.epoch):
                        self._leave_unless_over()

    def _leave_unless_over(self) -> None:
        """The script has left its loop after all steps of a process of DDP, which is no early stop.

        Its own counter may have ended the loop, while other workers have made fewer. A new worker has a new counter.
        """
        if self.batches.peek(wait=True) is not None:
            self.connection.warn("EpochLeftEarly", "a worker has left its loop after as many steps as a process of DDP "
                                 "makes, but other workers have made fewer, so a new worker takes its place; compare "
                                 "grapevine.status().step with the last step, instead of a counter of your own")
            self.leaving.leave_and_exit()

    def steps(self, count: int, start: int, accumulate: int = 1) -> Iterator[int]:
        batches = self.batches
        checks.check_first_epoch(self.replica.began, self.joined, has_batches=True)
        clock = Clock(batches, plan_steps(batches, count, start, accumulate), -1)
        samples = batches.plan.samples_at_once * clock.steps.accumulated  # its length may change when the job resumes
        with self._around_loop(-(-batches.plan.total // batches.plan.batches), clock,
                               lambda step: step * samples) as (chief, _):
            # With a world size of 1, workers that choose their data by the step begin alike, and then differ.
            finds_own_data = not self._has_batches and batches.world > 1
            inputs = FirstInputs(self.connection, self.replica.models if finds_own_data else [])
            self._loop = StepLoop(batches, clock, chief, inputs.end_step)
            yield from self._loop

    def due(self, every: int) -> bool:
        checks.check_due(self._loop is not None and self._loop.running)
        assert self._loop is not None
        self._step_is_used = True
        if (due := self._loop.chief.interval_due(every)) and every >= _RARE_STEPS * self.connection.workers:
            self.replica.before_evaluation()
        if due:
            self._allow_writes()
        return due

    @contextlib.contextmanager
    def _around_loop(self, epochs: int, clock: Clock, position_of: Callable[[int], float],
                     **extras: Any) -> Iterator[tuple[ScriptChief, LoopSchedules]]:
        self._handled = sys.exc_info()[1]
        start = Start(self.batches, self.transfer.carry)
        new = NewSchedulers(self.connection, self.batches, self.replica.optimizers)
        carry = self.begin(epochs, clock, {"start": start, "new_schedulers": new, **extras})
        wrappers.set_scheduler_steps(self.batches.world * self.batches.ranks.size)
        torch_compat.before_new_schedulers(new.before_new)
        torch_compat.before_loads(self.replica.loads.before_load)
        self._schedules = LoopSchedules(self.batches, clock, self.replica.optimizers, start, self.decisions)
        self._schedules.is_made_in_loop = new.includes
        yield ScriptChief(self.connection, clock, carry, self.decisions, position_of), self._schedules
        self._schedules.finish()

    def turn(self) -> bool:
        loop = self._loop
        checks.check_turn(isinstance(loop, StepLoop) and loop.running)
        if not isinstance(loop, EpochLoop) or not loop.running:
            return self.connection.role.may_write()
        if turn := loop.turn():
            self._allow_writes()
            self.replica.before_evaluation()
        if loop.is_last_turn() and not self._averaged:
            assert self._schedules is not None
            self._schedules.finish()
            self._average()
        return turn

    def _before_last_batch(self) -> None:
        """The script's mask or clamp holds in the final model only if the script runs once more after the average."""
        if self._loop and self._loop.chief.active and self.replica.has_constraints and self.batches.end_ahead():
            self._average()

    def _average(self) -> None:
        self.replica.sync.flush()  # the script may have made a step after its last batch
        self.ending.final_average()
        self._averaged = True

    def log(self, numbers: Mapping[str, Any], step: int | None = None) -> None:
        """`step`: by default the job's."""
        self._log(numbers, step)

    def leave(self) -> None:
        self.leaving.leave()

    def status(self) -> Status:
        connection, loop = self.connection, self._loop
        world = self.batches.world * connection.group.ranks.size
        if self._clock is None:
            return Status(member=connection.wait_for_id(), members=connection.workers, data_epoch=0, progress=0.0,
                          exchanges=0, staleness=0.0, distance=0.0, alone=False, world_size=world,
                          chief=connection.role.is_expected)
        found = connection.status()
        step = loop.step if loop is not None else self._clock.reported
        self._step_is_used |= self.batches.in_pass
        return Status(member=found["member"], members=found["members"],
                      step=step if self._stopped_at is None else self._stopped_at,
                      data_epoch=loop.epoch if isinstance(loop, EpochLoop) else self.batches.epoch,
                      progress=found["progress"], exchanges=found["exchanges"], staleness=found["staleness"],
                      distance=found["distance"], alone=False, world_size=world,
                      chief=bool(loop.chief.active) if loop is not None else connection.role.is_named)

    def _has_restored(self) -> bool:
        """Whether the script has loaded the weights that it wants as the final model."""
        if (self._clock is None or self.batches.interrupted
                or self.connection.group.meet(not self.replica.loads.are_in_model())):
            return False
        if not (self.batches.over or self.connection.role.is_named):
            self.connection.warn("WeightsRestored", "the script has stopped early and loaded other weights in a worker "
                                 "that is not the chief, so they only go into the final average; stop under turn()")
        return True

    def _check_weights_at_exit(self, process: int) -> None:
        with contextlib.suppress(Exception):  # the script may have done anything to its model
            if os.getpid() == process and self.replica.loads.are_initial():
                self._warn_of_initial_weights("after finish(), so what it has saved since")

    def _warn_of_initial_weights(self, when: str) -> None:
        self.connection.warn("WeightsRestored", f"the script has loaded its initial weights {when} has none of this "
                             "job's training; a new chief does not get weights that an earlier one has kept in a "
                             "variable, so keep the best ones in an object that is passed to join()")

    def finish(self, evaluate: Callable[[], Any] | None) -> None:
        if self._loop is not None and not self.batches.over:
            checks.check_no_exception(self._handled)
        if self._loop is not None and not (self.batches.over or self.batches.has_last):
            self._stopped_at = self._loop.step if isinstance(self._loop, StepLoop) else self._loop.steps_done
        averaged, self._averaged = self._averaged, False
        self.ending.undo_loads()
        restored = self._has_restored()
        if self._loop is not None and self._clock is not None and not restored and self._clock.has_just_made_share(
                within=self._clock.steps.per_epoch if isinstance(self._loop, EpochLoop) else 1):
            self._leave_unless_over()
        if not averaged:
            with self.replica.sync.buffer.keep_weights() if restored else contextlib.nullcontext():
                self.ending.final_average()
        if restored and self.batches.interrupted:  # while the script was stopping early
            self.ending.restore_average()
        elif restored and self.connection.group.meet(self.replica.loads.are_initial()):
            self._warn_of_initial_weights("before finish(), so the final model")
        elif self._loop is not None and self.connection.had_peers and not self.replica.loads.are_initial():
            atexit.register(self._check_weights_at_exit, os.getpid())
        if self._loop is not None:
            self._loop.chief.update()
        if isinstance(self._loop, EpochLoop) and (epoch := self._loop.lost_turn()) is not None:
            self.connection.warn("TurnsLost", "the chief was lost at the end of the job, so the code under turn() may "
                                 f"not have run for epoch {epoch} and later ones; the job's final checkpoint has the "
                                 "model")
        self.ending.submit(evaluate or dict)
