"""Lightning's private names and patches: the counters of its loops, and what only rank 0 does."""
from __future__ import annotations

import csv
import functools
import importlib
import inspect
import math
import pathlib
import sys
import warnings
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, NoReturn

import torch
from lightning_utilities.core.rank_zero import rank_zero_only

from . import Library, patch, subclass

if TYPE_CHECKING or "pytorch_lightning" not in sys.modules or "lightning.pytorch" in sys.modules:
    import lightning.pytorch as pl
else:  # the same library under its older name
    import pytorch_lightning as pl

__all__ = ["pl"]

LIGHTNING = Library("lightning", "2.6", "2.6")._replace(package=pl.__name__)
_NAMES = [f"{owner}.{name}" for owner, names in {
    ":Trainer": "_checkpoint_connector _logger_connector _teardown",
    "loops:fit_loop": "_process_dataloader",
    "callbacks:ModelCheckpoint": "_every_n_train_steps",
    "callbacks:StochasticWeightAveraging": "_average_model _init_n_averaged _latest_update_epoch _scheduler_state "
                                           "_swa_scheduler _model_contains_batch_norm _max_epochs",
    "callbacks:WeightAveraging": "_average_model _latest_update_step _latest_update_epoch",
    "loggers:CSVLogger": "_version _experiment", "loggers:TensorBoardLogger": "_version _experiment",
    "loggers.csv_logs:ExperimentWriter": "metrics metrics_keys",
    "loops:_FitLoop": "_combined_loader _data_fetcher _can_stop_early epoch_progress max_batches on_iteration_done",
    "loops:_TrainingEpochLoop": "_batches_that_stepped _should_check_val_fx batch_progress val_loop total_batch_idx",
    "loops.fetchers:_DataFetcher": "length done",
    "loops.optimization:_AutomaticOptimization": "optim_progress",
    "loops.optimization:_ManualOptimization": "optim_step_progress",
    "loops.progress:_BatchProgress": "is_last_batch total current",
    "trainer.connectors.callback_connector:_CallbackConnector": "_attach_model_logging_functions",
    "trainer.connectors.checkpoint_connector:_CheckpointConnector": "_restore_modules_and_callbacks",
    "trainer.connectors.logger_connector.result:_ResultMetric": "_forward_cache meta",
    "trainer.connectors.logger_connector:_LoggerConnector": "_callback_metrics log_metrics",
}.items() for name in names.split()]


def check() -> None:
    LIGHTNING.check(_NAMES)


class EarlyCallback(pl.Callback):
    """Lightning sets each callback's `log` at the start of a run, before any hook and before it opens the loggers."""

    def __setattr__(self, name: str, value: Any) -> None:
        super().__setattr__(name, value)
        if name == "log":
            self.on_run_start(value.__self__.trainer)

    def on_run_start(self, trainer: Any) -> None:
        """Called then."""


class FitLoop:
    """The loops of a Trainer that has begun to fit."""

    def __init__(self, trainer: Any) -> None:
        self._trainer, self._fit, self._batches = trainer, trainer.fit_loop, trainer.fit_loop.epoch_loop
        self._iterates = False

    def loaders(self) -> list[Any]:
        return list(self._fit._combined_loader.flattened)

    def replace_loader(self, old: Any, new: Any) -> None:
        self._fit._combined_loader.flattened = [new if each is old else each for each in self.loaders()]

    def batches_done(self) -> int:
        return int(self._batches.total_batch_idx) + 1

    def checkpoint_intervals(self) -> list[int]:
        return [each._every_n_train_steps for each in self._trainer.checkpoint_callbacks
                if isinstance(each, pl.callbacks.ModelCheckpoint)]

    def restart(self, batches: int) -> None:
        """Lightning has already begun to iterate, perhaps in the middle of a checkpoint's epoch."""
        self._fit._combined_loader.reset()
        if self._fit.max_batches == math.inf:
            self._fit._combined_loader.limits = batches
        for loop in (self._fit, self._batches, self._batches.val_loop):
            loop.on_iteration_done()

    def begin_epoch(self, epoch: int, batches_before: int) -> None:
        progress = self._fit.epoch_progress
        for tracker, value in ((progress.total, epoch), (progress.current, epoch),
                               (self._batches.batch_progress.total, batches_before)):
            vars(tracker).update(dict.fromkeys(vars(tracker), value))
        progress.increment_ready()
        if not self._iterates:
            self._iterates = True
            iter(self._fit._data_fetcher)

    def repeat_epoch(self) -> None:
        """The epoch that ends now does not count for `max_epochs`."""
        self._fit.epoch_progress.current.processed -= 1
        self._iterates = False  # Lightning begins no new iteration in epoch 0

    def begin_batch(self, last: bool) -> None:
        # The batches of a lost worker come on top of an epoch's, so Lightning must not count them.
        self._fit._data_fetcher.length, self._fit._data_fetcher.done = None, False
        self._batches.batch_progress.is_last_batch = last

    def set_position(self, epoch: int, batches: int, last: bool) -> None:
        _move(self._fit.epoch_progress, epoch - self._trainer.current_epoch)
        _move(self._batches.batch_progress, batches - self._batches.batch_progress.current.ready)
        self._batches.batch_progress.is_last_batch = last

    def set_global_step(self, step: int) -> None:
        automatic = self._trainer.lightning_module.automatic_optimization
        _move(self._batches.automatic_optimization.optim_progress.optimizer.step if automatic
              else self._batches.manual_optimization.optim_step_progress, step - self._trainer.global_step)

    def set_logger_step(self, step: int) -> None:
        self._batches._batches_that_stepped = max(step, 0)

    def stops_early(self) -> bool:
        return bool(self._trainer.should_stop and self._fit._can_stop_early)

    def around_validation_check(self, handle: Callable[[Callable[[], bool]], bool]) -> None:
        """`handle` gets each call in which Lightning decides whether to validate now."""
        kind, batches = type(self._batches), self._batches
        check = kind._should_check_val_fx  # of the class, so that the loop can still be copied and saved
        patch(kind, "_should_check_val_fx",
              lambda own, *args: handle(lambda: check(own, *args)) if own is batches else check(own, *args))

    def validate_if_due(self) -> None:
        if self._batches._should_check_val_fx(self._fit._data_fetcher):
            self._trainer.validating = True
            self._batches.val_loop.run()
            self._trainer.training = True


def _move(progress: Any, by: int) -> None:
    for tracker in (progress.total, progress.current):
        vars(tracker).update({name: value + by for name, value in vars(tracker).items()})


class Swa:
    """A StochasticWeightAveraging callback of a Trainer that has begun to fit."""

    def __init__(self, callback: Any) -> None:
        self.callback, self.model = callback, callback._average_model
        # It has raised the Trainer's max_epochs, for an epoch that only estimates BatchNorm's statistics.
        self.adds_epoch = bool(callback._model_contains_batch_norm) and callback._max_epochs != -1

    def progress(self) -> dict[str, Any]:
        own, state = self.callback, self.callback.state_dict()
        return {"count": state["n_averaged"] or own._init_n_averaged, "epoch": state["latest_update_epoch"],
                "scheduler": state["scheduler_state"] or own._scheduler_state}

    def set_progress(self, progress: dict[str, Any]) -> None:
        own = self.callback
        own._init_n_averaged, own._latest_update_epoch = progress["count"], progress["epoch"]
        own._scheduler_state = progress["scheduler"]
        if own.n_averaged is not None:
            own.n_averaged.fill_(progress["count"])

    def steps_of(self, scheduler: Any) -> int | None:
        """How often the callback's scheduler has stepped; None for any other. Its `last_epoch` does not begin at 0."""
        return scheduler.state_dict()["_step_count"] - 1 if scheduler is self.callback._swa_scheduler else None


class WeightAverage:
    """A WeightAveraging callback of a Trainer that has begun to fit."""

    def __init__(self, callback: Any) -> None:
        self.callback, self.averaged, self.model = callback, callback._average_model, callback._average_model.module

    def progress(self) -> dict[str, Any]:
        return {"count": int(self.averaged.n_averaged), "epoch": self.callback._latest_update_epoch}

    def set_progress(self, progress: dict[str, Any]) -> None:
        self.averaged.n_averaged.fill_(progress["count"])
        self.set_epoch(progress["epoch"])

    def set_epoch(self, epoch: int) -> None:
        """The callback makes no update for this epoch or earlier ones."""
        self.callback._latest_update_epoch = epoch

    def set_step(self, step: int) -> None:
        """Likewise for the Trainer's `global_step`."""
        self.callback._latest_update_step = step


def change_training_loaders(change: Callable[[Any], Any]) -> None:
    """Lightning then counts its batches with the loaders that `change` returns."""
    loop: Any = pl.loops.fit_loop
    process = inspect.unwrap(loop._process_dataloader)
    patch(loop, "_process_dataloader", functools.wraps(process)(lambda *args: change(process(*args))))


def around_restoring(trainer: Any, before: Callable[[], None], after: Callable[[], None]) -> None:
    """Around the place where this run loads the weights of `ckpt_path`, also if it has none. It follows `setup`."""
    kind, connector = type(trainer._checkpoint_connector), trainer._checkpoint_connector
    restore = kind._restore_modules_and_callbacks  # of the class, so that the Trainer can still be copied and saved

    def restore_once(own: Any, *args: Any, **options: Any) -> None:
        if own is not connector:
            return restore(own, *args, **options)  # type: ignore[no-any-return]
        patch(kind, "_restore_modules_and_callbacks", restore)
        before()
        restore(own, *args, **options)
        after()

    patch(kind, "_restore_modules_and_callbacks", restore_once)


def scale_sums(trainer: Any, share: Callable[[bool], float]) -> None:
    """Of what training logs with `sync_dist`. `share`: this worker's, of a step's sum or of an epoch's."""
    kind: Any = importlib.import_module(f"{pl.__name__}.trainer.connectors.logger_connector.result")._ResultMetric
    update, compute, log = kind.update, kind.compute, pl.LightningModule.log
    names: set[str] = set()  # with one device, Lightning forgets that they are synchronised

    def log_name(own: Any, name: str, *args: Any, **options: Any) -> None:
        if options.get("sync_dist") and not options.get("rank_zero_only"):
            names.add(name)
        log(own, name, *args, **options)

    def is_sum(own: Any) -> bool:
        return bool(own.meta.name in names and trainer.training and own.is_tensor and own.meta.is_sum_reduction)

    def update_sum(own: Any, *args: Any) -> None:
        update(own, *args)
        if own.meta.on_step and is_sum(own):
            own._forward_cache = own._forward_cache / share(False)

    patch(pl.LightningModule, "log", log_name)
    patch(kind, "update", update_sum)
    patch(kind, "compute", lambda own: compute(own) / share(True) if is_sum(own) else compute(own))


def on_logged_metrics(trainer: Any, handle: Callable[[Mapping[str, Any]], None]) -> None:
    """`handle` gets what `self.log` passes to the Trainer's loggers, also if it has none."""
    kind, connector = type(trainer._logger_connector), trainer._logger_connector
    log = kind.log_metrics  # of the class, so that the Trainer can still be copied and saved

    def log_metrics(own: Any, metrics: Mapping[str, Any], *args: Any, **options: Any) -> None:
        if own is connector and trainer.state.fn == "fit":
            handle(metrics)
        log(own, metrics, *args, **options)

    patch(kind, "log_metrics", log_metrics)


def interrupt(trainer: Any, then: Callable[[], None]) -> NoReturn:
    """Ends `fit` as Ctrl-C does. `then` runs after the teardown, where Lightning would kill its ranks and exit."""
    def teardown() -> None:
        del trainer._teardown
        trainer._teardown()
        then()

    trainer._teardown = teardown
    raise KeyboardInterrupt


def set_rank(trainer: Any, rank: int) -> None:
    """Loggers, checkpoints and progress bars write only where this is 0."""
    def setup_environment(strategy: Any) -> None:
        kind.setup_environment(strategy)  # which sets the rank if there are several devices
        rank_zero_only.rank = rank  # type: ignore[attr-defined]

    rank_zero_only.rank = rank  # type: ignore[attr-defined]
    kind = type(trainer.strategy)
    patch(trainer.strategy, "__class__", subclass(kind, is_global_zero=rank == 0, setup_environment=setup_environment))


class _Metrics(dict[str, torch.Tensor]):
    def __init__(self, known: dict[str, torch.Tensor], on_missing: Callable[[str], None] = lambda _: None) -> None:
        super().__init__(known)
        self._on_missing = on_missing

    def __missing__(self, name: str) -> torch.Tensor:
        """A hook asks for a metric that the chief has not published yet."""
        self._on_missing(name)
        return torch.tensor(math.nan)

    def __reduce__(self) -> tuple[Any, ...]:
        """A copy is a plain dict."""
        return dict, (dict(self),)


def enable_monitors(trainer: Any, monitors: list[Any], enabled: bool, on_missing: Callable[[str], None]) -> None:
    """These callbacks would fail on a worker that does not validate."""
    connector = trainer._logger_connector
    known = connector._callback_metrics
    connector._callback_metrics = dict(known) if enabled else _Metrics(known, on_missing)
    for each in monitors:
        for hook in (name for name in dir(type(each)) if name.startswith("on_")):
            if enabled:
                vars(each).pop(hook, None)
            else:
                patch(each, hook, lambda *_, **__: None)


def set_version(logger: Any, version: Any) -> None:
    """It names the logger's folder. A logger that has opened another one opens this one at its next use."""
    if isinstance(logger, (pl.loggers.CSVLogger, pl.loggers.TensorBoardLogger)) and logger._version != version:
        logger._experiment = None
    if hasattr(logger, "_version"):
        logger._version = version


def reopen(logger: Any) -> None:
    """Continues what an earlier chief has written.

    CSVLogger deletes its file on opening, and warns of that. Once it is open, it knows only its own columns.
    """
    file = pathlib.Path(logger.log_dir or "", "metrics.csv")
    rows = list(csv.DictReader(file.read_text().splitlines())) if logger.log_dir and file.exists() else []
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        experiment: Any = getattr(logger, "experiment", None)
    if rows and not file.exists():
        experiment.metrics = rows
        experiment.save()  # at once, since this worker may be lost too
    elif rows and isinstance(logger, pl.loggers.CSVLogger):
        experiment.metrics_keys = list(rows[0])
