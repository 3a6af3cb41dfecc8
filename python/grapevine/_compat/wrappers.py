"""What accelerate, Fabric and PyTorch wrap around models, optimisers, loaders and samplers."""
from __future__ import annotations

import contextlib
import copy
import functools
import sys
import types
from collections.abc import Callable, Generator, Iterable, Iterator
from typing import Any, NamedTuple, cast

from torch.utils.data import BatchSampler, DataLoader, DistributedSampler, RandomSampler, SequentialSampler

from . import Library, changed, force, patch, subclass
from .torch import TORCH, has_process_group

ACCELERATE = Library("accelerate", "1.12", "1.16")
FABRIC = Library("lightning.fabric", "2.6", "2.6")
_LOADER_NAMES = ("utils.data:DataLoader._iterator", "utils.data:DataLoader._get_iterator",
                 "utils.data.dataloader:_BaseDataLoaderIter._persistent_workers")
_ACCELERATE_NAMES = ("optimizer:AcceleratedOptimizer.optimizer", "scheduler:AcceleratedScheduler.scheduler",
                     "data_loader:BatchSamplerShard", "data_loader:DataLoaderShard.base_dataloader",
                     "state:PartialState._shared_state", "accelerator:Accelerator._is_accelerate_prepared",
                     "accelerator:skip_first_batches", "state:GradientState._add_dataloader",
                     "state:GradientState._remove_dataloader", "scheduler:AcceleratorState")
_FABRIC_NAMES = ("wrappers:_FabricModule.module", "wrappers:_FabricOptimizer.optimizer",
                 "wrappers:_FabricDataLoader._dataloader", "utilities.distributed:DistributedSamplerWrapper",
                 "utilities.distributed:_DatasetSamplerWrapper._sampler")

# By the name of a class, the attribute in which it keeps the wrapped object.
_WRAPPERS = {"AcceleratedOptimizer": "optimizer", "AcceleratedScheduler": "scheduler", "OptimizedModule": "_orig_mod",
             "_FabricModule": "module", "_FabricOptimizer": "optimizer", "DistributedDataParallel": "module"}
# Of torchdata's StatefulDataLoader. It would skip batches that the job has assigned.
_SAVED_POSITION = "next_iter_state", "_initial_iter_for_state_dict"
_PREPARED = "_is_accelerate_prepared"  # accelerate's prepare() sets it, and does not wrap a loader that has it


def check() -> None:
    """Checks the libraries that the script has imported."""
    for library, names in ((TORCH, _LOADER_NAMES), (ACCELERATE, _ACCELERATE_NAMES), (FABRIC, _FABRIC_NAMES),
                           (FABRIC._replace(package="lightning_fabric"), _FABRIC_NAMES)):
        if library.package in sys.modules:
            library.check(names)


def unwrap(prepared: Any) -> Any:
    """PyTorch's own model, optimiser or scheduler."""
    for kind in type(prepared).__mro__:
        if kind.__name__ in _WRAPPERS:
            return unwrap(getattr(prepared, _WRAPPERS[kind.__name__]))
    return prepared


def unwrap_loader(loader: Any) -> Any:
    return getattr(loader, "base_dataloader", loader)


def is_dispatched(loader: Any) -> bool:
    """Whether rank 0 reads this loader's batches, and deals them out to other ranks."""
    return (any(kind.__name__ == "DataLoaderDispatcher" for kind in type(loader).__mro__)
            and loader.state.num_processes > 1)


def saves_position(loader: Any) -> bool:
    return all(name in vars(loader) for name in _SAVED_POSITION)


class KeptProcesses:
    """Keeps a DataLoader's processes from one iteration to the next. Other iterations of it have their own."""

    def __init__(self, loader: DataLoader[Any]) -> None:
        self._loader, self._iterator = loader, None

    @contextlib.contextmanager
    def use(self) -> Iterator[None]:
        """For the beginning of an iteration."""
        loader = self._loader
        forgotten = {name: None for name in _SAVED_POSITION if name in vars(loader)}
        force(loader, "_get_iterator", functools.partial(self._start, loader.persistent_workers))
        with changed(loader, persistent_workers=loader.num_workers > 0, _iterator=self._iterator, **forgotten):
            try:
                yield
            finally:
                self._iterator = vars(loader)["_iterator"]
                del vars(loader)["_get_iterator"]

    def _start(self, persistent: bool) -> Any:
        """Starts the processes as the script has asked, and only then makes them persistent.

        Up to PyTorch 2.12, one that starts as persistent with `pin_memory` keeps two files open until the script ends.
        """
        with changed(self._loader, persistent_workers=persistent):
            iterator = type(self._loader)._get_iterator(self._loader)
        if self._loader.persistent_workers:
            iterator._persistent_workers = True
        return iterator

    def stop(self) -> None:
        """Unless the script has asked for persistent processes."""
        if not self._loader.persistent_workers:
            self._iterator = None  # which ends them


def accelerate_runs() -> bool:
    """Its `prepare` divides a loader among the processes. Until then, a loader has the length of all together."""
    state = sys.modules.get("accelerate.state")
    return state is not None and bool(state.PartialState._shared_state)


def awaits_prepare(loader: Any) -> bool:
    return _PREPARED not in vars(loader) and accelerate_runs()


def set_scheduler_steps(processes: int) -> None:
    """A scheduler that accelerate has prepared makes a step for each process of DDP."""
    if accelerate_runs():
        patch(sys.modules["accelerate.scheduler"], "AcceleratorState",
              functools.partial(types.SimpleNamespace, num_processes=processes))


def replace_loader(batches: Any, change: Callable[[DataLoader[Any], Any], DataLoader[Any]]) -> Iterable[Any] | None:
    """Applies `change` to a DataLoader, also to one that accelerate or Fabric has prepared. None for other batches.

    `change` gets the plain DataLoader, and the loader from which this rank's batches come. Batches still go to the
    device that those libraries have chosen.
    """
    if type(batches).__name__ == "_FabricDataLoader":
        prepared: Any = copy.copy(batches)
        prepared._dataloader = change(batches._dataloader, batches._dataloader)
        return cast(Iterable[Any], prepared)
    if not isinstance(batches, DataLoader):
        return None
    inner = unwrap_loader(batches)  # accelerate's one would end an epoch whenever no batch is free
    loader = change(inner, batches if is_dispatched(batches) else inner)
    if inner is not batches:
        vars(loader)[_PREPARED] = getattr(batches, "device", True) is not None
    return loader


def redirect(loader: Any, batches: Callable[[], Iterator[Any]], length: Callable[[], int] | None = None,
             assign: Callable[[Any, str, Any], None] = force,
             is_last: Callable[[int], bool] = lambda _: False) -> DataLoader[Any]:
    """Makes a DataLoader of any class yield other batches, and returns it. Libraries still recognise its class.

    `is_last`: whether the script's batch ends an epoch that is no multiple of so many batches.
    """
    def iterate(self: Any) -> Iterator[Any]:
        return _as_prepared(batches(), vars(self)[_PREPARED], is_last) if _PREPARED in vars(self) else batches()

    kind = type(loader)
    vars(loader).pop(_PREPARED, None)
    assign(loader, "__class__", subclass(
        kind, __iter__=iterate, __len__=lambda self: kind.__len__(self) if length is None else length(),
        **{_PREPARED: True}))
    return cast(DataLoader[Any], loader)


def is_redirected(loader: Any) -> bool:
    return getattr(type(loader), _PREPARED, False)


class _Pass:
    """What accelerate asks of the loader that is being read. It ends an accumulation at the last batch."""

    remainder = -1

    def __init__(self, state: Any, is_last: Callable[[int], bool]) -> None:
        self._state, self._is_last = state, is_last

    @property
    def end_of_dataloader(self) -> bool:
        return self._is_last(self._state.num_steps)


def _as_prepared(batches: Iterator[Any], to_device: bool, is_last: Callable[[int], bool]) -> Generator[Any, None, Any]:
    from accelerate.state import GradientState, PartialState
    from accelerate.utils import send_to_device

    state = GradientState()
    state._add_dataloader(own := _Pass(state, is_last))
    try:
        while True:
            yield send_to_device(next(batches), PartialState().device) if to_device else next(batches)
    except StopIteration as end:
        return end.value
    finally:
        state._remove_dataloader(own)


@contextlib.contextmanager
def intercepted_skipping(skips: Callable[[Any, int], bool]) -> Iterator[None]:
    """Within, accelerate's `skip_first_batches` calls `skips`, and returns the loader itself if that is true."""
    def skip(dataloader: Any, num_batches: int = 0) -> Any:
        return dataloader if skips(dataloader, num_batches) else own(dataloader, num_batches)

    own: Any = getattr(sys.modules.get("accelerate.data_loader"), "skip_first_batches", None)
    with contextlib.ExitStack() as undo:
        for module in map(sys.modules.get, ("accelerate", "accelerate.accelerator", "__main__")):
            if own is not None and getattr(module, "skip_first_batches", None) is own:
                undo.enter_context(changed(module, skip_first_batches=skip))
        yield


class Unsharded(NamedTuple):
    """The batches of all ranks, and which of them the script's sampler gives to this rank."""

    batch_sampler: Any
    parts: int = 1
    part: int = 0


def unshard(batch_sampler: Any) -> Unsharded:
    """Removes what PyTorch, Lightning or accelerate has added for several ranks. Other samplers stay as they are.

    Workers with any number of ranks then have the same order.
    """
    if type(batch_sampler).__name__ == "BatchSamplerShard" and not batch_sampler.split_batches:
        inner = batch_sampler.batch_sampler
        if type(sampler := getattr(inner, "sampler", None)) is RandomSampler:
            inner = copy.copy(inner)
            inner.sampler = copy.copy(sampler)
            inner.sampler.generator = None  # accelerate adds one only for several ranks
        return Unsharded(inner, batch_sampler.num_processes, batch_sampler.process_index)
    own: Any = batch_sampler.sampler if type(batch_sampler) is BatchSampler else None
    if type(own).__name__ == "DistributedSamplerWrapper":
        sampler = own.dataset._sampler
    elif type(own) is DistributedSampler and has_process_group():
        sampler = (RandomSampler if own.shuffle else SequentialSampler)(own.dataset)  # type: ignore[arg-type]
    else:
        return Unsharded(batch_sampler)
    return Unsharded(BatchSampler(sampler, batch_sampler.batch_size, batch_sampler.drop_last), own.num_replicas,
                     own.rank)
