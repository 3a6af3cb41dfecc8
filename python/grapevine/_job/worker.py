"""The package's calls in a process that a job has started."""

import atexit
import contextlib
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import torch
from torch.utils.data import DataLoader

from .. import _checks as checks
from .._compat import shards, wrappers
from .._compat import torch as torch_compat
from .._data.batches import Batches
from .._data.loader import make_loader, share
from .._data.signals import shield_forks
from .._sidecar.connection import Connection
from .._sidecar.process import record_error_for_torchrun
from .._sidecar.ranks import ranks
from .._types import Options, Status, Unsupported
from .._weights.replica import Replica
from .ending import Ending, Statistics
from .schedules import BatchSchedules
from .step_loop import StepLoop, plan_of_steps
from .transfer import StateTransfer


class Worker:
    """Each rank has one. Its parts own the state, and only they change it."""

    def __init__(self) -> None:
        self.connection = Connection()
        self.replica = Replica(self.connection)
        self.batches = Batches(self.connection, self.replica)
        self.transfer = StateTransfer(self.connection, self.replica, self.batches, self._on_load)
        self.ending = Ending(self.connection, self.replica, self.batches)
        self._training_set: Iterable[Any] | None = None
        self._statistics = Statistics([])
        self._schedules: BatchSchedules | None = None
        self._steps: StepLoop | None = None
        shield_forks()
        atexit.register(record_error_for_torchrun)
        atexit.register(torch_compat.wait_for_gloo)

    @property
    def joined(self) -> bool:
        return bool(self.replica.models)

    @property
    def _in_steps(self) -> bool:
        return self._steps is not None and self.batches.in_pass

    def join(self, models: list[torch.nn.Module], optimizers: list[torch.optim.Optimizer], carry: list[Any],
             options: Options) -> None:
        torch_compat.check()
        wrappers.check()
        checks.check_join(self.joined, models, optimizers, carry, options)
        shards.check(models)
        self.replica.join(models, optimizers, options, self.stepped)
        self.transfer.join(carry, options.exchange_frozen)

    def loader(self, dataset: Any, batch_size: int, **options: Any) -> DataLoader[Any]:
        checks.check_first_set("loader", self._training_set is not None)
        loader = make_loader(self.batches, dataset, batch_size, **options)
        # Random full batches, whatever the script's order is, so that a few are enough to estimate statistics.
        self._training_set = DataLoader(dataset, batch_size, shuffle=True, drop_last=len(dataset) > batch_size,
                                        collate_fn=loader.collate_fn)
        return loader

    def share(self, batches: Iterable[Any], length: int | None) -> Iterable[Any]:
        checks.check_first_set("share", self._training_set is not None)
        wrappers.check()
        self._training_set = share(self.batches, batches, checks.epoch_length(batches, length))
        return self._training_set

    def begin(self, epochs: int) -> None:
        """Tells the job what is trained here, and waits until this worker has the job's weights."""
        group, plan, replica = self.connection.group, self.batches.plan, self.replica
        checks.check_first_epoch(replica.began, self.joined, plan.batch_size > 0)
        if ranks() != group.ranks:
            raise Unsupported("call torch.distributed.init_process_group() before the first call of grapevine")
        self.connection.check_thread()
        if group.ranks.size > 1:
            self.connection.wait_for_id()  # some ranks may have waited for it already
        if plan.dataset and plan.parts > 1:
            shards.check_data_parallel(replica.models)
        data = {**self.batches.begin(epochs), "frozen": self.transfer.find_frozen()}
        replica.begin(plan.batch_size * plan.parts, data)
        self._statistics = Statistics(replica.models)
        if group.ranks.size > 1:
            group.ask({"kind": "status"})

    def epochs(self, count: int, start: int = 0) -> Iterator[int]:
        self.batches.start_at(start)
        with self._loop(count):
            yield from self.transfer.epochs(count)

    def steps(self, count: int, start: int) -> Iterator[int]:
        checks.check_steps(self._training_set is not None)
        self.batches.set_plan(plan_of_steps(count, start))
        with self._loop(epochs=1):
            self._steps = StepLoop(self.connection, self.batches)
            yield from self._steps

    def due(self, every: int) -> bool:
        checks.check_due(self._in_steps)
        assert self._steps is not None
        return self._steps.due(every)

    @contextlib.contextmanager
    def _loop(self, epochs: int) -> Iterator[None]:
        """Around a hand-written loop."""
        # Not 0 if the script resumes from a checkpoint of its own.
        first = {id(each): each.last_epoch for each in self.transfer.carry if checks.is_scheduler(each)}
        self.begin(epochs)
        self._schedules = BatchSchedules(self.batches, self.replica.optimizers, first)
        yield
        self._schedules.finish()

    def _on_load(self) -> None:
        for part in (self._schedules, self._steps):
            if part is not None:
                part.go_back()

    def advance(self, scheduler: Any) -> None:
        checks.check_advance(wrappers.unwrap(scheduler), self._training_set is not None or self._steps is not None)
        if self._schedules is not None:  # otherwise no batch is done yet
            self._schedules.advance(scheduler)

    def stepped(self) -> None:
        self.batches.note_step()
        self.replica.note_step()

    def turn(self) -> bool:
        checks.check_turn(self._in_steps)
        return self.batches.has_turn()

    def log(self, loss: Any) -> None:
        self.replica.note_loss(loss)

    def leave(self) -> None:
        self.ending.leave()

    def status(self) -> Status:
        if not self.replica.began:
            return Status(member=self.connection.wait_for_id(), members=self.connection.workers, data_epoch=0,
                          progress=0.0, exchanges=0, staleness=0.0, distance=0.0, alone=False)
        found = self.connection.status()
        return Status(member=found["member"], members=found["members"], data_epoch=self.batches.epoch,
                      progress=found["progress"], exchanges=found["exchanges"], staleness=found["staleness"],
                      distance=found["distance"], alone=False)

    def finish(self, evaluate: Callable[[], Any] | None) -> None:
        def evaluate_final_model() -> Any:
            self._statistics.estimate(self._training_set, self.ending.restore_average)
            return evaluate() if evaluate else None

        self.ending.final_average()
        self.ending.submit(evaluate_final_model)
