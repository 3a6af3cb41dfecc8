"""The package's calls outside a job. They change nothing about training, but reject what a job would reject."""
from __future__ import annotations

import atexit
import contextlib
import itertools
import sys
import warnings
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import torch
from torch.utils.data import DataLoader, DistributedSampler

from . import _checks as checks
from ._compat import force, shards, subclass
from ._compat.torch import wait_for_gloo
from ._compat.wrappers import accelerate_runs, intercepted_skipping, redirect
from ._data.loader import share
from ._optimizers.hooks import StepHooks, is_capturing
from ._sidecar.process import last_error
from ._sidecar.ranks import ranks
from ._types import Options, Status, Unsupported
from ._weights.tensors import BufferRules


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
        self._step = self._skipped = 0
        self._in_steps = self._in_epochs = False
        self._max_steps: int | None = None
        self._training_set: Iterable[Any] = ()
        self._can_limit = False  # its class can be replaced, unlike that of a list
        self._optimizers: list[torch.optim.Optimizer] = []
        self.joined = self._has_batches = self._by_rank = self._began = self._left = self._finished = False
        self._by_accelerate = False  # which divides the loader among the ranks
        self._options = Options()
        self._models: list[torch.nn.Module] = []

    def join(self, models: list[torch.nn.Module], optimizers: list[torch.optim.Optimizer], carry: list[Any],
             options: Options) -> None:
        checks.check_join(self.joined, models, optimizers, carry, options)
        try:
            shards.check_supported(models, optimizers)
        except Unsupported as error:
            warnings.warn(f"a job would refuse this script: {error}", stacklevel=3)
        self.joined = True
        self._models, self._optimizers, self._options = models, optimizers, options

    def stepped(self) -> None:
        if self._in_epochs:
            self._count_steps(self._step + 1)

    def loader(self, dataset: Any, batch_size: int, **options: Any) -> DataLoader[Any]:
        checks.check_first_set("loader", self._has_batches)
        checks.check_loader(dataset, batch_size, options)
        self._has_batches = True
        self._by_rank = ranks().size > 1 and not accelerate_runs()
        self._by_accelerate = not self._by_rank
        loader = (_distributed_loader if self._by_rank else DataLoader)(dataset, batch_size, **options)
        self._training_set, self._can_limit = loader, True
        return loader

    def share(self, batches: Iterable[Any], length: int | None, own_shards: bool) -> Iterable[Any]:
        checks.check_first_set("share", self._has_batches)
        checks.epoch_length(batches, length)
        self._has_batches = True
        self._training_set = batches if length is None else share(None, batches, length)
        self._can_limit = length is not None or isinstance(batches, DataLoader)
        return self._training_set

    def epochs(self, count: int, start: int = 0, max_steps: int | None = None, accumulate: int = 1) -> Iterator[int]:
        self._begin(self._has_batches)
        batches = checks.known_length(self._training_set) or 0
        if self._by_accelerate:
            batches = -(-batches // ranks().size)
        self._step, self._max_steps = start * -(-batches // accumulate), max_steps
        with contextlib.ExitStack() as undo:
            undo.callback(setattr, self, "_in_epochs", False)
            self._in_epochs = True
            undo.enter_context(intercepted_skipping(lambda _, skipped: self._note_skipped(skipped // accumulate)))
            counters = {id(each): self._counter() for each in self._optimizers}
            hooks = StepHooks(self._optimizers, lambda _: None, lambda each: counters[id(each)]())
            if max_steps is not None and self._can_limit:
                kind = type(self._training_set)
                undo.callback(force, self._training_set, "__class__", kind)
                force(self._training_set, "__class__", subclass(kind, __iter__=lambda own: self._limit(kind, own)))
            for epoch in range(start, count):
                if self._is_over():
                    break
                self._epoch, self._progress = epoch, epoch / count
                hooks.forget_failed_steps()
                yield epoch
            self._progress = 1.0

    def _note_skipped(self, steps: int) -> bool:
        """The script resumes within an epoch. accelerate leaves out the batches itself."""
        self._skipped += steps
        self._step += steps
        return False

    def _counter(self) -> Callable[[], None]:
        """A hook for one optimiser. The step is that of the optimiser that has made the most."""
        steps = (each + self._skipped for each in itertools.count(self._step + 1))
        return lambda: self._count_steps(next(steps)) if self._in_epochs and not is_capturing() else None

    def _count_steps(self, step: int) -> None:
        if step > self._step == self._max_steps:
            warnings.warn("epochs(): outside a job, max_steps cannot end the loop over these batches; add "
                          "`if grapevine.status().step >= max_steps: break` to it", stacklevel=1)
        self._step = max(self._step, step)

    def _is_over(self) -> bool:
        return self._max_steps is not None and self._step >= self._max_steps

    def _limit(self, kind: Any, batches: Any) -> Iterator[Any]:
        """Ends at `max_steps`. A pass that begins later is an evaluation, and has all batches."""
        trains = not self._is_over()
        for batch in kind.__iter__(batches):
            yield batch
            if trains and self._is_over():
                return

    def steps(self, count: int, start: int, accumulate: int = 1) -> Iterator[int]:
        self._begin(has_batches=True)
        self._in_steps = True
        try:
            for self._step in range(start, count):
                self._progress = self._step / count
                yield self._step
            self._step, self._progress = count, 1.0
        finally:
            self._in_steps = False

    def due(self, every: int) -> bool:
        checks.check_due(self._in_steps or self._in_epochs)
        return self._step % every == 0

    def _begin(self, has_batches: bool) -> None:
        checks.check_first_epoch(self._began, self.joined, has_batches)
        shards.reshard(shards.fsdp_modules(self._models))
        if self._by_rank:
            shards.check_data_parallel(self._models)
        BufferRules(self._options.local_buffers).check(self._models)
        self._began = True
        atexit.register(self._warn_unless_finished)
        if ranks().size > 1:
            atexit.register(wait_for_gloo)

    def turn(self) -> bool:
        checks.check_turn(self._in_steps)
        return True

    def log(self, numbers: dict[str, Any]) -> None:
        pass

    def leave(self) -> None:
        self._left = True

    def status(self) -> Status:
        return Status(member=0, members=1, data_epoch=self._epoch, progress=self._progress, exchanges=0,
                      staleness=0.0, distance=0.0, alone=True, step=self._step, world_size=ranks().size)

    def _warn_unless_finished(self) -> None:
        if not (self._finished or self._left or last_error()):
            print("grapevine: this script never called grapevine.finish(); a job would have no result", file=sys.stderr)

    def finish(self, evaluate: Callable[[], Any] | None) -> None:
        checks.check_finish(self._began, self._finished)
        self._finished = True
        result = checks.as_result(evaluate() if evaluate else None)
        if ranks().rank == 0:
            checks.print_result(result)
