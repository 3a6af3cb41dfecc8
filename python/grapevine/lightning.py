"""Trains Lightning's Trainer in a job. Lightning finds the `GossipCallback` by itself if this package is installed."""
from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Literal

from ._compat import lightning as compat
from ._compat.lightning import pl
from ._job import can_join
from ._trainers.lightning import Fit, check_trainer, load_early, shortened
from ._trainers.loop import connect
from ._types import Options

__all__ = ["GossipCallback"]


class GossipCallback(compat.EarlyCallback):
    """Trains the module together with the job's other workers. Does nothing outside a job.

    Every Trainer in a job has this callback, so pass it only to set its arguments. The Trainer's steps and epochs are
    those of DDP. One worker, the chief, validates, saves and logs. After the last step `fit` returns on one
    worker, and the others exit. After Ctrl-C or a time limit, the Trainer ends its epoch, and `fit` raises
    `KeyboardInterrupt` there.

    `evaluate` is called on that worker. It returns the accuracy or a dict of numbers, which become the job's result. By
    default the result is `trainer.callback_metrics`. The other arguments are those of `grapevine.join`.
    """

    def __init__(self, evaluate: Callable[[], Any] | None = None, *, every: int | None = None,
                 lr_scale: Literal["auto", "none", "sqrt", "linear"] = "auto", exchange_frozen: bool = False,
                 local_buffers: Sequence[str] = ()) -> None:
        self._evaluate, self._options = evaluate, Options(every, lr_scale, exchange_frozen, local_buffers)
        self._sanity_steps: int | None = None  # the Trainer's own number, if this run joins a job
        self._schedulers: list[Any] = []  # as the module has configured them

    def on_run_start(self, trainer: Any) -> None:
        self._sanity_steps = None
        trainer.callbacks = [each for each in trainer.callbacks if not isinstance(each, Fit)]  # of an earlier run
        own = [each for each in trainer.callbacks if isinstance(each, GossipCallback)]
        if own[:1] != [self] or trainer.state.fn != "fit" or not can_join():
            return
        check_trainer(trainer)
        trainer.callbacks = [self, *(each for each in trainer.callbacks if each not in own)]
        load_early(trainer)
        compat.change_training_loaders(shortened)
        first = connect().connection.role.is_expected
        self._sanity_steps = trainer.num_sanity_val_steps
        trainer.num_sanity_val_steps = self._sanity_steps if first else 0
        if not any(type(each).__name__.endswith("Finder") for each in trainer.callbacks):  # these save and load files
            compat.set_rank(trainer, connect().connection.group.ranks.rank + (not first))

    def on_fit_start(self, trainer: Any, pl_module: pl.LightningModule) -> None:
        # StochasticWeightAveraging removes them if it resumes, but all workers must pass on as many schedulers.
        self._schedulers = [each.scheduler for each in trainer.lr_scheduler_configs]

    def on_train_start(self, trainer: Any, pl_module: pl.LightningModule) -> None:
        if self._sanity_steps is not None:
            trainer.num_sanity_val_steps = self._sanity_steps
            schedulers = [each.scheduler for each in trainer.lr_scheduler_configs] or self._schedulers
            fit = Fit(trainer, schedulers, self._options, self._evaluate)
            trainer.callbacks = [fit, *trainer.callbacks]
