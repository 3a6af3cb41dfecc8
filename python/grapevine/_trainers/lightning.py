"""One call of `fit` of Lightning's Trainer in a job."""
from __future__ import annotations

import copy
import json
import math
import os
from collections.abc import Callable, Iterable, Mapping
from typing import Any

import torch

from .._checks import known_length, only_numbers
from .._compat import changed
from .._compat import lightning as compat
from .._compat.lightning import pl
from .._compat.shards import fsdp1
from .._data.loader import IterableLoader, lease_in_place, shorten, warn_of_new_size
from .._job.clock import Steps, last_multiple
from .._sidecar.protocol import MOST_CHIEF_STATE
from .._sidecar.ranks import ranks, several_hosts, world_size
from .._types import Options, Unsupported
from .._weights.state import decode, encode
from .early_weights import first_weights, load_newest
from .framework_chief import FrameworkChief
from .lightning_averages import Averages, stochastic_averages
from .lightning_schedulers import NEVER, Schedulers
from .loop import Loop, check_checkpoint, connect


def check_trainer(trainer: Any) -> None:
    compat.check()
    if trainer.num_nodes > 1:
        raise several_hosts(f"the Trainer has {trainer.num_nodes} nodes")
    if trainer.world_size != ranks().size:
        raise Unsupported(f"the Trainer has {trainer.world_size} devices, but WORLD_SIZE is {ranks().size}; use the "
                          "strategy ddp instead of ddp_spawn or ddp_fork")
    if isinstance(trainer.strategy, pl.strategies.FSDPStrategy):
        raise fsdp1()
    if any(isinstance(each, pl.callbacks.GradientAccumulationScheduler) for each in trainer.callbacks):
        raise Unsupported("GradientAccumulationScheduler is not supported, since the number of batches in a step must "
                          "not change; set the Trainer's accumulate_grad_batches instead")
    for each in trainer.callbacks:
        if isinstance(each, pl.callbacks.BackboneFinetuning) and not (
                0 <= (trainer.max_epochs or -1) <= each.unfreeze_backbone_at_epoch or trainer.max_steps > 0):
            raise Unsupported("BackboneFinetuning is not supported, since it adds a parameter group during training; "
                              "give the optimizer a group for the backbone from the start, and unfreeze it in "
                              "on_train_epoch_start")


def load_early(trainer: Any) -> None:
    """`--from` is like `load_from_checkpoint`, so it precedes `setup`. The job's own checkpoint is like `ckpt_path`."""
    module = trainer.lightning_module
    first = first_weights(module)
    compat.around_restoring(trainer, lambda: first.load_new_parts(module) if first else None,
                            lambda: load_newest(module))


def shortened(loader: Any) -> Any:
    """A copy with the length that it has under DDP. The script may validate with its own too."""
    if world_size() > 1 and known_length(loader):
        loader = copy.copy(loader) if isinstance(loader, torch.utils.data.DataLoader) else IterableLoader(loader)
        shorten(loader)
    return loader


def _steps_of(trainer: Any, automatic: bool, added_epochs: int) -> Steps:
    """With manual optimisation each batch is one step, however many optimiser steps it has."""
    accumulated = trainer.accumulate_grad_batches if automatic else 1
    most = -(-max(trainer.max_steps, 0) // (1 if automatic else len(trainer.optimizers)))  # 0: no limit
    if trainer.num_training_batches == math.inf and not most:
        raise Unsupported("the training set has no length; set the Trainer's limit_train_batches or max_steps")
    batches = most * accumulated if trainer.num_training_batches == math.inf else int(trainer.num_training_batches)
    epochs = (trainer.max_epochs or 0) - added_epochs
    limits = [end for end in (most, epochs * Steps(batches, accumulated, 0).per_epoch) if end > 0]
    if not limits:
        raise Unsupported("the job would never end; set the Trainer's max_epochs or max_steps")
    return Steps(batches, accumulated, min(limits))


class Fit(pl.Callback):
    """The first callback while the Trainer fits. It sets the Trainer's counters to the job's step."""

    def __init__(self, trainer: Any, schedulers: list[Any], options: Options,
                 evaluate: Callable[[], Any] | None) -> None:
        module = trainer.lightning_module
        self._trainer, self._module, self._evaluate, self._fit = trainer, module, evaluate, compat.FitLoop(trainer)
        self._automatic, self._validation_is_due = module.automatic_optimization, False
        start = trainer.global_step if self._automatic else self._fit.batches_done()
        self._own = self._begun = self._validated = start  # this worker's steps; the numbers for the next logs
        self._optimizer_steps = self._global_step = trainer.global_step  # this worker's; as it was last set
        # `Batches.taken` at the end of the last batch. None within one, and before the first one of an epoch.
        self._taken: int | None = None
        self._last = self._ended = self._finished = False  # of the batch, the epoch and the job
        self._estimating = False  # BatchNorm's statistics, in an epoch that a callback has added after the job's last
        self._loader = loader = self._longest_loader()
        # Lightning's own handler would end the ranks at different steps, and all workers at Slurm's time limit.
        if trainer.world_size > 1 or "SLURM_JOB_ID" in os.environ:
            connect().leaving.handle_sigterm()
        stochastic, size = stochastic_averages(trainer), loader.batch_size or 1
        steps = _steps_of(trainer, self._automatic, sum(each.adds_epoch for each in stochastic))
        if trainer.num_training_batches != math.inf:  # a checkpoint's epoch may be the next one already
            check_checkpoint(start, trainer.current_epoch, steps.per_epoch, slack=steps.per_epoch)
        self._averages = Averages(trainer, stochastic, steps.per_epoch)
        self._schedulers = Schedulers(trainer, steps, stochastic)
        self._loop = loop = Loop([module], list(trainer.optimizers), schedulers, loader, size, steps, start, options,
                                 {"schedulers": self._schedulers, "averages": self._averages})
        self._schedulers.begin(loop)
        self._fit.restart(loop.steps.batches)
        self._fit.around_validation_check(self._validates)
        loop.begin_epoch()
        self._chief = _Chief(loop, trainer, lambda step: max(self._last_validation(step),
                                                             last_multiple(step, steps.per_epoch)))
        compat.scale_sums(trainer, self._share_of_sums)
        compat.on_logged_metrics(trainer, self._log)
        self._chief.update()

    def _log(self, metrics: Mapping[str, Any]) -> None:
        """The loss of each batch is logged anyway."""
        step = self._validated if self._trainer.validating else self._chief.step
        self._loop.worker.log({name: value for name, value in metrics.items() if name not in ("loss", "step")}, step)

    def _share_of_sums(self, of_epoch: bool) -> float:
        """Each batch of another worker counts as much as those of this one do on average."""
        worker, batches = self._loop.worker, self._loop.worker.batches
        if of_epoch and batches.in_this_pass and (worker.connection.had_peers or batches.world > 1):
            return batches.in_this_pass / (batches.room(batches.epoch) * batches.world)
        return 1 / batches.world

    def _longest_loader(self) -> Any:
        """The loader whose batches make an epoch. Shorter ones start again at their end."""
        loader = max(self._fit.loaders(), key=lambda each: known_length(each) or math.inf)
        if not isinstance(loader, torch.utils.data.DataLoader):
            self._fit.replace_loader(loader, loader := IterableLoader(loader))
        return loader

    def on_train_epoch_start(self, *_: Any, **__: Any) -> None:
        loop = self._loop
        if self._finished:
            if loop.interrupted or not self._averages.is_in_added_epoch():
                raise StopIteration  # the job has ended before the Trainer's last epoch
            # The Trainer counts this epoch as one step, without which it would save no checkpoint of it.
            self._estimating, self._validated = True, loop.step + 1
            return
        self._chief.publish_decisions()
        self._schedulers.update(loop.step)
        if (loader := self._longest_loader()) is not self._loader:  # reload_dataloaders_every_n_epochs
            self._loader = loader
            lease_in_place(loop.worker.batches, loader)
        if self._trainer.num_training_batches not in (loop.steps.batches, math.inf):
            warn_of_new_size(loop.worker.batches)
        loop.begin_epoch()
        self._ended, self._taken = False, None
        step = max(self._chief.step, loop.epoch_start)
        self._set_step(step, step + 1)
        self._fit.begin_epoch(loop.epoch, loop.epoch * loop.steps.batches)
        self._chief.update()
        self._chief.before_epoch_start(loop.epoch_start)

    def on_train_batch_start(self, *_: Any, **__: Any) -> None:
        if self._estimating:
            return self._fit.begin_batch(last=False)  # so that no optimiser steps
        self._chief.before_batch()
        self._chief.check_role()
        self._chief.find_plateaus()
        self._schedulers.begin_batch()
        self._validation_is_due, self._taken = False, None
        # For callbacks that log before a step. They make up for an interval that ended in another worker's step.
        before, self._begun = self._begun, max(self._chief.step, self._loop.epoch_start) + 1
        self._fit.set_logger_step((last_multiple(self._begun, self._trainer.log_every_n_steps, before)
                                   or self._begun) - 1)
        # An epoch's last batch has to end in an optimiser step, even with gradient accumulation.
        self._last = (self._loop.steps.accumulated > 1 or not self._automatic) and self._loop.ends_epoch()
        self._fit.begin_batch(self._last)

    def on_before_optimizer_step(self, *_: Any, **__: Any) -> None:
        self._schedulers.update(self._loop.step)

    def on_train_batch_end(self, trainer: Any, pl_module: Any, outputs: Any, *_: Any, **__: Any) -> None:
        if self._estimating:
            return
        self._taken = self._loop.worker.batches.taken
        if isinstance(outputs, dict) and isinstance(outputs.get("loss"), torch.Tensor):
            self._loop.worker.log({"loss": outputs["loss"] * self._loop.steps.accumulated}, self._begun)
        if (made := trainer.global_step - self._global_step) or not self._automatic:  # else gradients accumulate
            self._optimizer_steps += made
            self._own += 1
            self._end_step(self._last or self._loop.ends_epoch())
        else:
            self._chief.keep_role()  # checkpoints may be due by time
        if self._chief.steps_plateau_by_batch():
            self._chief.before_validation()

    def _end_step(self, last: bool) -> None:
        """Moves the Trainer to its next step. That is in an earlier epoch if the chief has to make up for one."""
        loop, chief, trainer, steps = self._loop, self._chief, self._trainer, self._loop.steps
        loop.advance(1, last)
        loop.warn_if_stream_ended("set the Trainer's limit_train_batches={}")
        if loop.over:
            self._finish()  # the last step has the final model
        before, saves = chief.step, self._fit.checkpoint_intervals()
        intervals = [steps.per_epoch, steps.per_epoch * (trainer.check_val_every_n_epoch or 1)]
        stops = [last_multiple(loop.step, every) for every in intervals + (saves if self._automatic else [])]
        step = chief.advance([stops[1]] if last else [*stops, self._last_validation(loop.step)])
        epoch = min(loop.epoch, (step - 1) // steps.per_epoch) if chief.due(step) else loop.epoch
        self._ended = last or loop.over or step == (epoch + 1) * steps.per_epoch
        self._fit.set_position(epoch, self._position(step, epoch), self._ended)
        due = self._validation_is_due = chief.due(self._last_validation(step))
        self._validated = self._last_validation(step) if due else step
        self._set_step(step, last_multiple(step, trainer.log_every_n_steps, before) or step, saves)
        self._averages.follow_steps()

    def _global_step_at(self, step: int) -> int:
        return step * self._optimizer_steps // self._own if self._own else step

    def _position(self, step: int, epoch: int) -> int:
        steps = self._loop.steps
        return min(max(step - epoch * steps.per_epoch, 0) * steps.accumulated, steps.batches)

    def _last_validation(self, step: int) -> int:
        """The last step, up to `step`, at which `val_check_interval` was over."""
        steps, every = self._loop.steps, self._trainer.val_check_batch
        if not isinstance(every, int):
            return 0
        share, length = self._trainer.val_check_interval, self._trainer.num_training_batches
        if isinstance(share, float) and length != math.inf and every == max(1, int(share * length)):
            every = max(1, int(share * steps.batches))  # a reloaded loader may have another length than an epoch
        batches = steps.batches_for(step)
        if self._trainer.check_val_every_n_epoch is None:  # the interval runs across epochs
            return steps.made_by(last_multiple(batches, every) + steps.accumulated - 1)
        first = max(batches - every, 0) // steps.batches * steps.batches  # of the last epoch that has a validation
        return steps.made_by(first + last_multiple(min(batches - first, steps.batches), every) + steps.accumulated - 1)

    def _validates(self, check: Callable[[], bool]) -> bool:
        """Lightning's `check` would miss an interval that has ended in another worker's step."""
        if self._estimating or not isinstance(self._trainer.val_check_batch, int):
            return check()
        with changed(self._trainer, val_check_batch=1 if self._validation_is_due else NEVER):
            return check()

    def _set_step(self, step: int, logged: int, saves: Iterable[int] = ()) -> None:
        """`saves`: intervals of `global_step`, which stops at a multiple that it would pass."""
        step = self._global_step_at(step)
        for every in saves:
            step = last_multiple(step, every, self._global_step) or step
        self._global_step = step
        self._fit.set_global_step(step)
        self._fit.set_logger_step(logged - 1)

    def on_validation_start(self, *_: Any, **__: Any) -> None:
        self._loop.worker.replica.before_evaluation()
        self._set_step(self._validated, self._validated)
        self._chief.before_validation()
        self._chief.note_change()

    def on_validation_batch_end(self, *_: Any, **__: Any) -> None:
        self._loop.worker.connection.activity.note_progress()

    def on_save_checkpoint(self, *_: Any, **__: Any) -> None:
        self._chief.note_change()

    def on_train_epoch_end(self, *_: Any, **__: Any) -> None:
        trainer, chief = self._trainer, self._chief
        if self._estimating:
            return self._set_step(self._validated, self._validated)
        chief.keep_role()
        if not self._ended and not self._fit.stops_early():
            if self._has_run_out():
                self._fit.repeat_epoch()
            else:  # other workers have made the remaining steps
                self._end_step(last=True)
                self._fit.validate_if_due()
        self._set_step(chief.step, chief.step + 1)
        self._averages.follow_epochs(self._finished)
        if (bar := trainer.progress_bar_callback) is not None:  # it only knows where the last batch began
            position = self._position(chief.step, trainer.current_epoch)
            bar.on_train_batch_end(trainer, self._module, None, None, position - 1)
        chief.before_epoch_end((trainer.current_epoch + 1) * self._loop.steps.per_epoch)
        chief.note_change()

    def _has_run_out(self) -> bool:
        """Whether a shorter loader has ended the epoch, since this worker has had more batches than an epoch has."""
        if self._taken is None:  # the script has ended it, as by returning -1 from a hook
            return False
        if (batches := self._loop.worker.batches).taken > self._taken and batches.in_pass:
            batches.take_back()
        return not self._loop.ends_epoch()

    def on_train_end(self, *_: Any, **__: Any) -> None:
        self._finish()
        if self._loop.interrupted:  # other hooks would take the model for the final one
            for each in self._trainer.checkpoint_callbacks:
                each.on_train_end(self._trainer, self._module)
            compat.interrupt(self._trainer, self.on_fit_end)

    def _finish(self) -> None:
        """Returns on one worker, with the final average."""
        if not self._finished:
            self._loop.worker.ending.final_average()
            self._finished = True
            self._chief.update()

    def on_fit_end(self, *_: Any, **__: Any) -> None:
        """After Lightning's teardown, so that `evaluate` may call the Trainer, and all callbacks have set weights."""
        trainer, module, device = self._trainer, self._module, self._module.device
        trainer.callbacks = [each for each in trainer.callbacks if each is not self]
        moves = self._evaluate is not None and device != trainer.strategy.root_device  # the teardown moved it
        if moves:
            module.to(trainer.strategy.root_device)
        self._loop.submit(self._evaluate or (lambda: _result(trainer.callback_metrics)))
        if moves:
            module.to(device)

    def on_exception(self, _trainer: Any, _module: Any, exception: BaseException) -> None:
        if self._trainer.received_sigterm and isinstance(exception, SystemExit):  # with 0, as if training were complete
            exception.code = self._loop.worker.leaving.leave_before_exit()


class _Chief(FrameworkChief):
    def __init__(self, loop: Loop, trainer: Any, last_evaluation: Callable[[int], int]) -> None:
        super().__init__(loop, trainer.num_training_batches != math.inf, last_evaluation)
        self._trainer, self._limit = trainer, trainer.limit_val_batches
        self._monitors = [*trainer.early_stopping_callbacks, *trainer.checkpoint_callbacks]
        self._plateaus: list[tuple[Any, int]] = []  # each config and its frequency, also of replaced schedulers
        self.find_plateaus()
        if last := loop.last_chief.begin(self):
            self._resume(last)

    def _resume(self, state: dict[str, Any]) -> None:
        """The loggers continue in their folders, with the checkpoints in those."""
        for logger, version in zip(self._trainer.loggers, state["versions"], strict=False):
            before = logger.log_dir
            compat.set_version(logger, version)
            for each in self._trainer.checkpoint_callbacks if before else ():
                each.dirpath = each.dirpath.replace(before, logger.log_dir)
        saved = dict(zip(state["keys"], state["monitors"], strict=False))
        for each in self._monitors:
            if each.state_key in saved:
                each.load_state_dict(decode(saved[each.state_key]))

    def find_plateaus(self) -> None:
        """Only the chief has their metric. A callback may add one at any time."""
        for config in self._trainer.lr_scheduler_configs:
            if config.reduce_on_plateau and not any(config is each for each, _ in self._plateaus):
                self._plateaus.append((config, config.frequency))
                config.frequency = config.frequency if self.active else NEVER

    def steps_plateau_by_batch(self) -> bool:
        return bool(self.active) and any(config.interval == "step" for config, _ in self._plateaus)

    def state(self) -> dict[str, Any]:
        state = {**super().state(), "versions": [each.version for each in self._trainer.loggers],
                 "metrics": only_numbers(self._trainer.callback_metrics),
                 "keys": [each.state_key for each in self._monitors],
                 "monitors": [encode(each.state_dict()) for each in self._monitors]}
        return state if len(json.dumps(state)) <= MOST_CHIEF_STATE else {**state, "monitors": []}

    def load_state(self, state: dict[str, Any]) -> None:
        super().load_state(state)
        for logger, version in zip(self._trainer.loggers, state["versions"], strict=True):
            compat.set_version(logger, version)
        self._trainer.callback_metrics.update({name: torch.tensor(value) for name, value in state["metrics"].items()})
        for each, own in zip(self._monitors, state["monitors"], strict=False):
            if "dirpath" in own:
                each.dirpath = own["dirpath"]
            each.load_state_dict(decode(own))

    def _warn_of_metric(self, name: str) -> None:
        self._connection.warn("MetricNotKnown", f"a hook has read callback_metrics[{name!r}] as NaN in a worker that "
                              "does not validate; such a worker gets the chief's values only after its validation, so "
                              "use them only if trainer.is_global_zero")

    def set_role(self, active: bool) -> None:
        super().set_role(active)
        trainer, module, starts = self._trainer, self._trainer.lightning_module, self.active is None
        compat.set_rank(trainer, ranks().rank + (not active))
        compat.enable_monitors(trainer, self._monitors, active, self._warn_of_metric)
        if self.active or trainer.limit_val_batches:  # the script may have set it
            self._limit = trainer.limit_val_batches
        trainer.limit_val_batches = self._limit if active else 0
        for config, frequency in self._plateaus:
            config.frequency = frequency if active else NEVER
        if trainer.is_global_zero:
            for logger in trainer.loggers:
                compat.reopen(logger)
                if module.hparams and not (starts and self._connection.role.is_expected):  # which has logged them
                    logger.log_hyperparams(module.hparams_initial)
        if (bar := trainer.progress_bar_callback) is not None:
            bar.enable() if trainer.is_global_zero else bar.disable()
            if active and not starts:
                bar.on_train_start(trainer, module)
                bar.on_train_epoch_start(trainer, module)


def _result(metrics: dict[str, torch.Tensor]) -> dict[str, float]:
    """Renames the first metric with "val" and "acc" in its name to "accuracy", and likewise "loss"."""
    found = only_numbers(metrics)
    for name, part in (("loss", "loss"), ("accuracy", "acc")):
        validated = [each for each in found if "val" in each.lower() and part in each.lower()]
        if name not in found and validated:
            found[name] = found.pop(validated[0])
    return found
