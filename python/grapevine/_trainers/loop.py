"""Joins a framework's training loop to the job. It knows nothing of the framework."""

import os
from typing import Any

from .._data.loader import lease_in_place, plan_of
from .._job import current
from .._job.clock import Clock, Steps
from .._job.schedules import Schedules
from .._job.worker import Worker
from .._types import Options


def connect() -> Worker:
    """Waits until the job has assigned an id to this worker."""
    worker = current()
    assert isinstance(worker, Worker)
    worker.connection.wait_for_id()
    os.environ.setdefault("WANDB_RUN_ID", worker.connection.job)  # every chief logs to the same run
    os.environ.setdefault("WANDB_RESUME", "allow")
    return worker


class Loop(Clock):
    def __init__(self, models: list[Any], optimizers: list[Any], carry: list[Any], loader: Any, batch_size: int,
                 steps: Steps, start: int, options: Options) -> None:
        """Joins the job at the step `start`. From now on `loader` yields only this worker's batches."""
        self.worker = worker = connect()
        super().__init__(worker.batches, steps, start)
        self.schedules = Schedules()
        total = steps.batches_for(steps.total)
        worker.batches.set_plan(plan_of(loader, batch_size, steps.batches)._replace(
            total=total, before=steps.batches_for(start), by_epoch=True, steps=steps.per_epoch))
        lease_in_place(worker.batches, loader)
        worker.join(models, optimizers, carry, options)
        worker.begin(-(-total // steps.batches))

    def advance(self, own: int, ends_epoch: bool = False) -> None:
        super().advance(own, ends_epoch)
        self.schedules.follow()
