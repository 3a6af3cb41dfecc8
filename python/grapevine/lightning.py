"""Gossip for Lightning: where the package is installed, each Trainer in a job has a GossipCallback.

A script passes one only where options are wanted:

    Trainer(..., callbacks=[grapevine.lightning.GossipCallback(lr_scale="none")])
"""

from __future__ import annotations

import csv
import json
import math
import pathlib
import sys
import time
import warnings
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import torch
from lightning_utilities.core.rank_zero import rank_zero_only

import grapevine

from ._checks import is_scheduler, known_length
from ._compat.shards import fsdp1
from ._job import can_join
from ._job.schedules import follow
from ._sidecar.ranks import ranks, several_hosts
from ._trainers.loop import Loop, Steps, connect, passed
from ._types import Options

if TYPE_CHECKING or "pytorch_lightning" not in sys.modules or "lightning.pytorch" in sys.modules:
    import lightning.pytorch as pl
else:  # the same under its older name
    import pytorch_lightning as pl

_NEVER = sys.maxsize  # as a number of steps
_START_SECONDS = 5.0  # in which members that were started together join
_MOST_SAID = 16 << 10  # characters, as in operator/coordinator/job.cc


class GossipCallback(pl.Callback):
    """Trains the module together with the other members of the job. Does nothing outside of a job.

    All steps, epochs and schedules are those of the job. One member validates, saves and logs. After the last step
    `fit` returns on one member, and the other processes exit. `evaluate` is called there: it returns the accuracy or a
    dict of numbers, which become the job's result; by default these are the metrics of the last validation. `options`
    are those of `grapevine.join`.
    """

    def __init__(self, evaluate: Callable[[], Any] | None = None, **options: Any) -> None:
        self._evaluate = evaluate
        self._options = Options(**options)
        self._log: Any = None
        self._first: bool | None = None  # of the job's members; None: this run is no part of a job
        self._job: _Job | None = None
        self._checks = 0  # batches that are validated on before training

    @property
    def log(self) -> Any:
        return self._log

    @log.setter
    def log(self, function: Any) -> None:
        """Lightning sets this when it begins a run, before it opens the loggers."""
        self._log = function
        self._first = self._job = None
        trainer = function.__self__.trainer
        own = [each for each in trainer.callbacks if isinstance(each, GossipCallback)]
        if own[0] is not self or trainer.state.fn != "fit" or not can_join():
            return
        if trainer.num_nodes > 1:
            raise several_hosts(f"the Trainer has {trainer.num_nodes} nodes")
        if trainer.world_size != ranks().size:
            raise grapevine.Unsupported(f"the Trainer has {trainer.world_size} devices, but WORLD_SIZE is "
                                        f"{ranks().size}: use the strategy ddp in place of ddp_spawn or ddp_fork")
        if isinstance(trainer.strategy, pl.strategies.FSDPStrategy):
            raise fsdp1()
        # The others are to see the job's steps.
        trainer.callbacks = [self, *(each for each in trainer.callbacks if each not in own)]
        self._first = connect().connection.member == 1
        self._checks = trainer.num_sanity_val_steps
        if not self._first:
            trainer.num_sanity_val_steps = 0
        if not any(type(each).__name__.endswith("Finder") for each in trainer.callbacks):  # each saves and loads files
            _set_rank(trainer, speaks=self._first)

    def on_train_start(self, trainer: pl.Trainer, pl_module: pl.LightningModule) -> None:
        if self._first is not None:
            trainer.num_sanity_val_steps = self._checks
            if trainer.world_size > 1:  # Lightning's own handler would end the ranks at different steps
                connect().ending.handle_sigterm()
            self._job = _Job(trainer, pl_module, self._options, self._first)

    def on_train_epoch_start(self, trainer: pl.Trainer, pl_module: pl.LightningModule) -> None:
        if self._job is not None:
            self._job.begin_epoch()

    def on_train_batch_start(self, trainer: pl.Trainer, pl_module: pl.LightningModule, batch: Any,
                             batch_idx: int) -> None:
        if self._job is not None:
            self._job.begin_batch()

    def on_train_batch_end(self, trainer: pl.Trainer, pl_module: pl.LightningModule, outputs: Any, batch: Any,
                           batch_idx: int) -> None:
        if self._job is not None:
            self._job.end_batch(outputs)

    def on_validation_start(self, trainer: pl.Trainer, pl_module: pl.LightningModule) -> None:
        if self._job is not None:
            self._job.begin_validation()

    def on_train_epoch_end(self, trainer: pl.Trainer, pl_module: pl.LightningModule) -> None:
        if self._job is not None:
            self._job.end_epoch()

    def on_train_end(self, trainer: pl.Trainer, pl_module: pl.LightningModule) -> None:
        if self._job is not None:
            self._job.gather()

    def on_fit_end(self, trainer: pl.Trainer, pl_module: pl.LightningModule) -> None:
        if self._job is not None:
            self._job.hand_in(self._evaluate)

    def on_exception(self, trainer: pl.Trainer, pl_module: pl.LightningModule, exception: BaseException) -> None:
        if self._job is not None and trainer.received_sigterm:  # Lightning ends the script as if all were done
            grapevine.leave()


class _Job:
    """The job behind one call of `fit`, whose steps are the Trainer's clock."""

    def __init__(self, trainer: pl.Trainer, module: pl.LightningModule, options: Options, first: bool) -> None:
        """`first`: this is the job's first member."""
        self._trainer, self._module = trainer, module
        self._fit = fit = trainer.fit_loop
        self._batches = batches = fit.epoch_loop
        self._automatic = module.automatic_optimization
        self._optimized = (batches.automatic_optimization.optim_progress.optimizer.step if self._automatic
                           else batches.manual_optimization.optim_step_progress)
        # With manual optimisation, a batch may take any number of the steps that Lightning counts.
        self._optimizer_steps = self._global_step = trainer.global_step
        self._own = self._shown = self._logged = trainer.global_step if self._automatic else batches.total_batch_idx + 1
        self._last = self._ended = self._gathered = False
        self._validates_every = trainer.val_check_batch
        loaders = fit._combined_loader
        assert loaders is not None
        self._loader = loader = self._longest()
        steps = self._steps()
        self._loop = Loop([module], list(trainer.optimizers), [each.scheduler for each in trainer.lr_scheduler_configs],
                          loader, loader.batch_size or 1, steps, self._shown, options)
        self._schedules = [_Schedule(config, steps, self._shown) for config in trainer.lr_scheduler_configs
                           if self._automatic and not config.reduce_on_plateau]
        # Lightning has begun to iterate, perhaps in the middle of a checkpoint's epoch.
        loaders.reset()
        if fit.max_batches == math.inf:
            loaders.limits = steps.batches
        for loop in (fit, batches, batches.val_loop):
            loop.on_iteration_done()
        self._begun = False
        self._loop.begin_epoch()
        self.voice = _Voice(trainer, module, self._loop, first)

    def _longest(self) -> torch.utils.data.DataLoader[Any]:
        """The loader whose batches are an epoch's. Shorter ones beside it begin again at their end."""
        assert self._fit._combined_loader is not None
        loader = max(self._fit._combined_loader.flattened, key=_length)
        if not isinstance(loader, torch.utils.data.DataLoader):
            raise grapevine.Unsupported(f"the training set is a {type(loader).__name__}: members share out the batches "
                                        "of a torch.utils.data.DataLoader")
        return loader

    def _steps(self) -> Steps:
        trainer, batches = self._trainer, self._fit.max_batches
        callbacks = [type(each).__name__ for each in trainer.callbacks]  # type: ignore[attr-defined]
        if "GradientAccumulationScheduler" in callbacks:
            raise grapevine.Unsupported("GradientAccumulationScheduler changes how many batches make a step, and all "
                                        "members need to know that: set the Trainer's accumulate_grad_batches instead")
        accumulated = trainer.accumulate_grad_batches if self._automatic else 1
        most = max(trainer.max_steps, 0)  # 0: any number
        if not self._automatic:
            most = -(-most // len(trainer.optimizers))
        if batches == math.inf:
            if not most:
                raise grapevine.Unsupported("the training set has no length, so members cannot tell where an epoch "
                                            "ends: set the Trainer's limit_train_batches or max_steps")
            batches = most * accumulated
        steps = Steps(int(batches), accumulated, 0)
        ends = [end for end in (most, (trainer.max_epochs or 0) * steps.per_epoch) if end > 0]
        if not ends:
            raise grapevine.Unsupported("the Trainer has neither max_epochs nor max_steps, so the job would never "
                                        "end: set one of them")
        return steps._replace(total=min(ends))

    # --- one clock ---

    def begin_epoch(self) -> None:
        if self._gathered:
            raise StopIteration  # another member has stopped early
        if self._longest() is not self._loader:  # reload_dataloaders_every_n_epochs
            self._loader = self._longest()
            self._loop.lease(self._loader)
        self._loop.begin_epoch()
        self._last = self._ended = False
        self._show(self._loop.step(self._shown))
        progress = self._fit.epoch_progress
        for tracker in (progress.total, progress.current):
            _put(tracker, self._loop.epoch)
        progress.increment_ready()
        _put(self._batches.batch_progress.total, self._loop.epoch * self._loop.steps.batches)
        if not self._begun:
            self._begun = True
            iter(self._fit._data_fetcher)  # type: ignore[arg-type]
        self.voice.converse()

    def begin_batch(self) -> None:
        if isinstance(self._validates_every, int):
            self._trainer.val_check_batch = _NEVER
        # Callbacks that log before a step see the last one's number.
        self._batches._batches_that_stepped = max(self._logged - 1, 0)
        # Batches of a lost member come on top of an epoch's, so Lightning's own count says nothing.
        self._fit._data_fetcher.length, self._fit._data_fetcher.done = None, False  # type: ignore[union-attr]
        # The last batch is to end in an optimiser's step, even if its gradients would wait for others.
        ends = self._loop.steps.accumulated > 1 or not self._automatic
        self._last = self._batches.batch_progress.is_last_batch = ends and self._loop.ends_epoch()

    def end_batch(self, outputs: Any) -> None:
        if self._gathered:
            return
        if isinstance(outputs, dict) and isinstance(outputs.get("loss"), torch.Tensor):
            self._loop.log(outputs["loss"] * self._loop.steps.accumulated)
        made = self._trainer.global_step - self._global_step
        if self._automatic and made == 0:
            return  # its gradients wait for those of the next batches
        self._optimizer_steps += made
        self._own += 1
        self._end_step(self._last or self._loop.ends_epoch())

    def begin_validation(self) -> None:
        self._batches._batches_that_stepped = max(self._seen - 1, 0)
        self.voice.news = True

    def _end_step(self, last: bool) -> None:
        if self._loop.over:
            self.gather()
        else:
            self.voice.converse()
        now = self._loop.step(self._shown + 1, ends_epoch=last or self._gathered)
        self._ended = self._batches.batch_progress.is_last_batch = last or self._gathered
        _move(self._fit.epoch_progress, self._loop.epoch - self._trainer.current_epoch)
        _move(self._batches.batch_progress, self._position(now) - self._batches.batch_progress.current.ready)
        self._show(now)

    def end_epoch(self) -> None:
        trainer = self._trainer
        if not self._ended and not (trainer.should_stop and self._fit._can_stop_early):
            self._end_step(last=True)  # other members have made the batches that were to come
            if self._batches._should_check_val_fx(self._fit._data_fetcher):  # type: ignore[arg-type]
                trainer.validating = True
                self._batches.val_loop.run()
                trainer.training = True
        self._set_global_step(self._optimizer_steps_at(self._shown))
        self._batches._batches_that_stepped = self._shown
        if (bar := trainer.progress_bar_callback) is not None:  # it knows where the last batch began
            bar.on_train_batch_end(trainer, self._module, None, None, self._position(self._shown) - 1)
        self.voice.news = True

    def _show(self, now: int) -> None:
        """Lets the Trainer see a step of the job. A multiple that is passed is seen, so that what is due is done."""
        trainer, steps = self._trainer, self._loop.steps
        before, self._shown = self._shown, now
        self._seen = now
        if isinstance(self._validates_every, int):
            first = self._loop.epoch * steps.batches if trainer.check_val_every_n_epoch is None else 0
            due = passed(first + self._position(before), first + self._position(now), self._validates_every)
            trainer.val_check_batch = 1 if due else _NEVER
            if due:
                self._seen = self._loop.epoch * steps.per_epoch - (first - due) // steps.accumulated
        self._logged = passed(before, now, trainer.log_every_n_steps) or now  # type: ignore[attr-defined]
        self._batches._batches_that_stepped = max(self._logged - 1, 0)
        step = self._optimizer_steps_at(self._seen)
        for each in trainer.checkpoint_callbacks:
            step = passed(self._global_step, step, getattr(each, "_every_n_train_steps", 0)) or step
        self._set_global_step(step)
        for schedule in self._schedules:
            schedule.follow(now, self._module)

    def _optimizer_steps_at(self, step: int) -> int:
        return step * self._optimizer_steps // self._own if self._own else step

    def _set_global_step(self, step: int) -> None:
        _move(self._optimized, step - self._trainer.global_step)
        self._global_step = step

    def _position(self, step: int) -> int:
        """Batches that are made in this epoch."""
        steps = self._loop.steps
        return min(max(step - self._loop.epoch * steps.per_epoch, 0) * steps.accumulated, steps.batches)

    # --- the end ---

    def gather(self) -> None:
        if not self._gathered:
            self._loop.gather()
            self._gathered = True
            self.voice.converse(alone=True)

    def hand_in(self, evaluate: Callable[[], Any] | None) -> None:
        """After Lightning's teardown, so that `evaluate` may call the Trainer, and all callbacks have set the weights.

        The teardown has moved the module to the CPU, but `evaluate` expects it where it was trained.
        """
        device, left_on = self._trainer.strategy.root_device, self._module.device
        moves = evaluate is not None and device != left_on
        if moves:
            self._module.to(device)
        self._loop.hand_in(evaluate or (lambda: _named(self._trainer.callback_metrics)))
        if moves:
            self._module.to(left_on)


class _Schedule:
    """A learning rate's schedule, which follows the job's steps in place of the Trainer's."""

    def __init__(self, config: Any, steps: Steps, now: int) -> None:
        self._scheduler = config.scheduler
        self._every = (steps.per_epoch * config.frequency if config.interval == "epoch"
                       else math.lcm(steps.accumulated, config.frequency) // steps.accumulated)
        self._calls = now // self._every
        config.frequency = _NEVER

    def follow(self, now: int, module: pl.LightningModule) -> None:
        due, before = now // self._every, self._calls
        self._calls = due
        if is_scheduler(self._scheduler):
            return follow(self._scheduler, due, lambda: module.lr_scheduler_step(self._scheduler, None))
        for _ in range(before, due):
            module.lr_scheduler_step(self._scheduler, None)


class _Voice:
    """Lets one member validate, save and log. If it is lost, the next one goes on with what it has said."""

    def __init__(self, trainer: pl.Trainer, module: pl.LightningModule, loop: Loop, first: bool) -> None:
        self._trainer, self._module, self._loop, self._first = trainer, module, loop, first
        self._monitors: list[Any] = [*trainer.early_stopping_callbacks, *trainer.checkpoint_callbacks]
        self._plateaus = [(each, each.frequency) for each in trainer.lr_scheduler_configs if each.reduce_on_plateau]
        self._limit = trainer.limit_val_batches
        self._joined = time.monotonic()
        self._told = self._heard = False
        self._speaks: bool | None = None
        self.news = True  # there is something that the others have not heard
        self.converse()

    def converse(self, alone: bool = False) -> None:
        """Hears what the speaker has found, says it, or takes over from it. `alone`: there are no others any more."""
        if (words := self._loop.hear()) is not None:
            self._heard = True
            self._take(words)
        speaks = alone or self._is_speaker()
        if speaks != self._speaks:
            self._change(speaks)
        if speaks and self.news:
            self.news = False
            self._say()

    def _is_speaker(self) -> bool:
        self._told = self._told or self._loop.speaks
        if self._first and not self._told:
            return True
        # The first member may still be joining.
        waits = (not (self._first or self._heard)
                 and self._loop.group.agree(time.monotonic() - self._joined < _START_SECONDS))
        return self._loop.speaks and not waits

    def _change(self, speaks: bool) -> None:
        trainer, begins = self._trainer, self._speaks is None
        opens = speaks and not (begins and self._first)  # its loggers are not open yet
        self._speaks = speaks
        _set_rank(trainer, speaks)
        trainer.limit_val_batches = self._limit if speaks else 0
        connector = trainer._logger_connector
        connector._callback_metrics = (dict if speaks else _Metrics)(connector._callback_metrics)
        for config, frequency in self._plateaus:
            config.frequency = frequency if speaks else _NEVER
        for each in self._monitors:  # without a validation they would fail
            for hook in [name for name in dir(type(each)) if name.startswith("on_")]:
                if not speaks:
                    setattr(each, hook, _do_nothing)
                elif hook in vars(each):
                    delattr(each, hook)
        if opens and trainer.is_global_zero:
            for logger in trainer.loggers:
                _go_on(logger)
                if self._module.hparams:
                    logger.log_hyperparams(self._module.hparams_initial)
        if (bar := trainer.progress_bar_callback) is not None:
            bar.enable() if trainer.is_global_zero else bar.disable()
            if speaks and not begins:
                bar.on_train_start(trainer, self._module)
                bar.on_train_epoch_start(trainer, self._module)

    def _say(self) -> None:
        words = {"versions": [each.version for each in self._trainer.loggers],
                 "metrics": {name: float(value) for name, value in self._trainer.callback_metrics.items()},
                 "plateaus": [_plain(config.scheduler.state_dict()) for config, _ in self._plateaus],
                 "monitors": [_plain(each.state_dict()) for each in self._monitors]}
        if len(json.dumps(words)) > _MOST_SAID:
            words["monitors"] = []
        self._loop.say(words)

    def _take(self, words: dict[str, Any]) -> None:
        if self._speaks:
            return
        for logger, version in zip(self._trainer.loggers, words["versions"], strict=True):
            if hasattr(logger, "_version"):  # it names a folder
                logger._version = version
        self._trainer.callback_metrics.update({name: torch.tensor(value) for name, value in words["metrics"].items()})
        for (config, _), state in zip(self._plateaus, words["plateaus"], strict=True):
            config.scheduler.load_state_dict(_tensors(state))
            for group, rate in zip(config.scheduler.optimizer.param_groups, state["_last_lr"], strict=True):
                group["lr"] = rate
        for each, state in zip(self._monitors, words["monitors"], strict=False):
            if "dirpath" in state:
                each.dirpath = state["dirpath"]
            each.load_state_dict(_tensors(state))


class _Metrics(dict[str, torch.Tensor]):
    """Those of the speaker. Hooks may ask for one before it has validated."""

    def __missing__(self, name: str) -> torch.Tensor:
        return torch.tensor(math.nan)


def _set_rank(trainer: pl.Trainer, speaks: bool) -> None:
    """Loggers and printers look at this, as they do where Lightning itself starts several processes."""
    rank_zero_only.rank = ranks().rank + (not speaks)  # type: ignore[attr-defined]
    strategy, kind = trainer.strategy, type(trainer.strategy)
    if kind.__module__ == __name__:
        return

    def setup_environment(self: Any) -> None:
        rank = rank_zero_only.rank  # type: ignore[attr-defined]
        kind.setup_environment(self)  # sets it where there are several processes
        rank_zero_only.rank = rank  # type: ignore[attr-defined]

    of_the_speaker = property(lambda _: rank_zero_only.rank == 0)  # type: ignore[attr-defined]
    strategy.__class__ = type(kind.__name__, (kind,), {"is_global_zero": of_the_speaker, "__module__": __name__,
                                                       "setup_environment": setup_environment})


def _go_on(logger: Any) -> None:
    """Opens a logger. The one for CSV files deletes what another member has written, and warns of that."""
    file = pathlib.Path(logger.log_dir or "", "metrics.csv")
    rows = list(csv.DictReader(file.read_text().splitlines())) if logger.log_dir and file.exists() else []
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        experiment: Any = getattr(logger, "experiment", None)
    if rows and hasattr(experiment, "metrics"):
        experiment.metrics = rows


def _do_nothing(*_: Any, **__: Any) -> None:
    pass


def _length(loader: Any) -> float:
    length = known_length(loader)
    return math.inf if length is None else length


def _put(tracker: Any, value: int) -> None:
    for name in vars(tracker):
        setattr(tracker, name, value)


def _move(progress: Any, by: int) -> None:
    for tracker in (progress.total, progress.current):
        for name, value in vars(tracker).items():
            setattr(tracker, name, value + by)


def _plain(value: Any) -> Any:
    """As JSON can have it."""
    if isinstance(value, torch.Tensor):
        return {"tensor": value.tolist()}
    if isinstance(value, dict):
        return {name: _plain(each) for name, each in value.items()}
    if isinstance(value, (list, tuple)):
        return [_plain(each) for each in value]
    return value if value is None or isinstance(value, (bool, int, float)) else str(value)


def _tensors(value: Any) -> Any:
    """What `_plain` was given."""
    if isinstance(value, dict):
        return (torch.tensor(value["tensor"]) if value.keys() == {"tensor"}
                else {name: _tensors(each) for name, each in value.items()})
    return [_tensors(each) for each in value] if isinstance(value, list) else value


def _named(metrics: dict[str, torch.Tensor]) -> dict[str, float]:
    """The numbers of the last validation, under the names that the job's screen shows."""
    found = {name: float(value) for name, value in metrics.items()}
    for name, part in (("loss", "loss"), ("accuracy", "acc")):
        validated = [each for each in found if "val" in each.lower() and part in each.lower()]
        if name not in found and validated:
            found[name] = found.pop(validated[0])
    return found
