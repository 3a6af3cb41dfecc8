"""The package's calls outside a job. They change nothing about training, but reject what a job would reject."""

import atexit
import itertools
import sys
import warnings
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import torch
from torch.utils.data import DataLoader, DistributedSampler

from . import _checks as checks
from ._compat import shards
from ._compat.torch import around_step
from ._compat.wrappers import accelerate_runs, redirect, unwrap
from ._data.loader import share
from ._sidecar.process import last_error
from ._sidecar.ranks import ranks
from ._types import Options, Status, Unsupported
from ._weights.buffer import slots
from ._weights.optimizer_weights import OptimizerWeights
from ._weights.steps import OuterStep, is_capturing


def _distributed_loader(dataset: Any, batch_size: int, shuffle: bool | None = None, **options: Any) -> DataLoader[Any]:
    """Gives each rank different batches, as `loader` does in a job."""
    sampler: DistributedSampler[Any] = DistributedSampler(dataset, ranks().size, ranks().rank, shuffle=bool(shuffle))
    loader, passes = DataLoader(dataset, batch_size, sampler=sampler, **options), itertools.count()

    def batches() -> Iterator[Any]:
        sampler.set_epoch(next(passes))
        return DataLoader.__iter__(loader)

    return redirect(loader, batches)


class Standalone:
    def __init__(self) -> None:
        self._epoch, self._progress = 0, 0.0
        self._step: int | None = None  # inside the loop over steps()
        self.joined = self._has_batches = self._by_rank = self._began = self._left = self._finished = False
        self._options = Options()
        self._models: list[torch.nn.Module] = []
        self._optimizers: list[torch.optim.Optimizer] = []
        self._outer: OuterStep | None = None

    def join(self, models: list[torch.nn.Module], optimizers: list[torch.optim.Optimizer], carry: list[Any],
             options: Options) -> None:
        checks.check_join(self.joined, models, optimizers, carry, options)
        try:
            shards.check_supported(models, optimizers)
        except Unsupported as error:
            warnings.warn(f"a job would refuse this script: {error}", stacklevel=3)
        self.joined = True
        self._models, self._optimizers, self._options = models, optimizers, options
        if options.outer is not None:
            for optimizer in optimizers:
                around_step(optimizer, lambda: None, self.stepped)

    def stepped(self) -> None:
        if self._outer is not None and not is_capturing():
            self._outer.note_step()

    def loader(self, dataset: Any, batch_size: int, **options: Any) -> DataLoader[Any]:
        checks.check_first_set("loader", self._has_batches)
        checks.check_loader(dataset, batch_size, options)
        self._has_batches = True
        self._by_rank = ranks().size > 1 and not accelerate_runs()
        return (_distributed_loader if self._by_rank else DataLoader)(dataset, batch_size, **options)

    def share(self, batches: Iterable[Any], length: int | None) -> Iterable[Any]:
        checks.check_first_set("share", self._has_batches)
        checks.epoch_length(batches, length)
        self._has_batches = True
        return batches if length is None else share(None, batches, length)

    def epochs(self, count: int, start: int = 0) -> Iterator[int]:
        self._begin(self._has_batches)
        for self._epoch in range(start, count):
            self._progress = self._epoch / count
            yield self._epoch

    def steps(self, count: int, start: int) -> Iterator[int]:
        checks.check_steps(self._has_batches)
        self._begin(has_batches=True)
        try:
            for self._step in range(start, count):
                self._progress = self._step / count
                yield self._step
        finally:
            self._step = None

    def due(self, every: int) -> bool:
        checks.check_due(self._step is not None)
        assert self._step is not None
        return self._step % every == 0

    def _begin(self, has_batches: bool) -> None:
        checks.check_first_epoch(self._began, self.joined, has_batches)
        shards.reshard(shards.fsdp_modules(self._models))
        if self._by_rank:
            shards.check_data_parallel(self._models)
        self._began = True
        atexit.register(self._warn_unless_finished)
        frozen = slots(self._models, frozen=True) if self._options.exchange_frozen else ()
        try:
            kept = OptimizerWeights(self._models, self._optimizers if self._options.outer is not None else ())
        except Unsupported as error:
            warnings.warn(f"a job would refuse this script: {error}", stacklevel=3)
            kept = OptimizerWeights()
        self._outer = OuterStep.of(self._options, [*frozen, *slots(self._models)], kept)

    def advance(self, scheduler: Any) -> None:
        checks.check_advance(unwrap(scheduler), self._has_batches or self._step is not None)
        scheduler.step()

    def turn(self) -> bool:
        checks.check_turn(self._step is not None)
        return True

    def log(self, loss: Any) -> None:
        pass

    def leave(self) -> None:
        self._left = True

    def status(self) -> Status:
        return Status(member=0, members=1, data_epoch=self._epoch, progress=self._progress, exchanges=0,
                      staleness=0.0, distance=0.0, alone=True)

    def _warn_unless_finished(self) -> None:
        if not (self._finished or self._left or last_error()):
            print("grapevine: this script never called grapevine.finish(); a job would have no result", file=sys.stderr)

    def finish(self, evaluate: Callable[[], Any] | None) -> None:
        checks.check_finish(self._began, self._finished)
        self._finished = True
        result = checks.as_result(evaluate() if evaluate else None)
        if ranks().rank == 0:
            checks.print_result(result)
