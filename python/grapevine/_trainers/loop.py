"""Joins a framework's training loop to the job. It knows nothing of the framework."""
from __future__ import annotations

import json
import os
from collections.abc import Callable
from typing import Any

import torch
from torch.optim.optimizer import register_optimizer_step_post_hook

from .._compat import shards
from .._compat.torch import never_compiled
from .._data.loader import lease_in_place, plan_of
from .._job import check_world_size, current, warn_of_length
from .._job.chief import Chief
from .._job.clock import Clock, Steps
from .._job.schedules import Schedules
from .._job.worker import Worker
from .._optimizers.masters import outside_of
from .._sidecar.connection import Connection
from .._sidecar.ranks import world_size
from .._types import Options, Refused
from .early_weights import first_weights


def connect() -> Worker:
    """Waits until the job has assigned an id to this worker."""
    worker = current()
    assert isinstance(worker, Worker)
    worker.connection.wait_for_id()
    os.environ.setdefault("WANDB_RUN_ID", worker.connection.job)  # every chief logs to the same run
    os.environ.setdefault("WANDB_RESUME", "allow")
    return worker


def check_checkpoint(step: int, epoch: float, per_epoch: int, slack: float) -> None:
    """A framework's own checkpoint is at this step and epoch. `slack`: the steps by which those may disagree."""
    if (world := world_size()) > 1 and step and abs(step - epoch * per_epoch) > slack:
        likely = max(round(world * max(epoch, 0.5) * per_epoch / step), 1)
        raise Refused(f"the script resumes at step {step} in epoch {epoch:.3g}, but with the world size {world} an "
                      f"epoch has {per_epoch} steps; resume with the world size of that checkpoint, probably by "
                      f"--set script.worldSize={likely}, or load only its weights")


def _further_parameters(models: list[Any], optimizers: list[Any]) -> list[torch.nn.Module]:
    """Those of a loss, for example. A framework's script has no call in which it could name their module."""
    shards.reshard(shards.fsdp_modules(models))  # after a validation, the models have other objects as parameters
    found = [each for each in outside_of(models, optimizers)[1] if isinstance(each, torch.nn.Parameter)]
    return [torch.nn.ParameterList(found)] if found else []


class LastChief:
    """The chief's state, such as its best result. A job that is resumed has it only from its checkpoint."""

    def __init__(self, connection: Connection) -> None:
        self._connection, self._loaded = connection, ""
        self._own: Chief | None = None

    def state_dict(self) -> dict[str, str]:
        own = self._own
        return {"text": own.text() if own and own.active else self._connection.chief_state or self._loaded}

    def load_state_dict(self, state: dict[str, str]) -> None:
        self._loaded = state["text"]

    def begin(self, own: Chief) -> dict[str, Any] | None:
        """The state to continue from, unless the job has had a chief since."""
        self._own = own
        return json.loads(self._loaded) if self._loaded and not self._connection.chief_state else None


class Loop(Clock):
    def __init__(self, models: list[Any], optimizers: list[Any], carry: list[Any], loader: Any, batch_size: int,
                 steps: Steps, start: int, options: Options, extras: dict[str, Any], together: int = 1) -> None:
        """Joins the job at the step `start`. From now on `loader` yields only this worker's batches.

        `extras`: see `Worker.begin`. `together`: see `Plan`.
        """
        check_world_size(has_framework=True)
        self.worker = worker = connect()
        warn_of_length(worker.connection.warn)
        super().__init__(worker.batches, steps, start)
        total = steps.batches_for(steps.total)
        worker.batches.set_plan(plan_of(loader, batch_size, steps.batches, together)._replace(
            total=total, before=steps.batches_for(start), by_epoch=True, steps=steps.per_epoch))
        lease_in_place(worker.batches, loader)
        worker.register([*models, *_further_parameters(models, optimizers)], optimizers, carry, options)
        if first := first_weights(models[0]):
            first.finish(worker, has_own_checkpoint=start > 0)
        self.schedules, self.last_chief = Schedules(worker.decisions), LastChief(worker.connection)
        self.chief_carry = worker.begin(-(-total // steps.batches), self, {**extras, "chief": self.last_chief})

    def advance(self, own: int, ends_epoch: bool = False) -> None:
        super().advance(own, ends_epoch)
        self.schedules.follow()

    def warn_if_stream_ended(self, remedy: str) -> None:
        """For a framework that would end its epoch there. `remedy` has a field for the stream's length."""
        stream = self.worker.batches.stream
        length = -(-(stream.length or 0) // self.worker.batches.world) if stream is not None and not stream.parts else 0
        if 0 < length < self.steps.batches:
            self.worker.connection.warn(
                "StreamEndsInEpoch", f"the stream ends after {length} batches, where the script alone begins a new "
                f"epoch, but an epoch of the job has {self.steps.batches}, so what follows an epoch comes too late; "
                + remedy.format(length))

    def submit(self, evaluate: Callable[[], Any]) -> None:
        """Ends the job with the result of `evaluate`. If the script trains again after that, it gets one warning."""
        self.worker.ending.submit(evaluate)
        register_optimizer_step_post_hook(never_compiled(lambda *_: self.worker.connection.warn(
            "TrainsAfterJob", "the job has ended with the script's first train() or fit(), and its result and "
            "checkpoint are of that one alone; the script now trains in a single worker. To use all workers for each "
            "trial of a search, start one job for each")))
