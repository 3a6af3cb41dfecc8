"""Makes the script's loaders yield only the batches that are assigned to this worker."""
from __future__ import annotations

import contextlib
import copy
import functools
import itertools
import random
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import torch
from torch.utils.data import BatchSampler, DataLoader, IterableDataset, IterDataPipe, RandomSampler, SequentialSampler

from .._checks import check_loader, epoch_length, known_length
from .._compat import changed, force, patch, subclass
from .._compat.datasets import selection_of
from .._compat.wrappers import (
    KeptProcesses,
    Unsharded,
    awaits_prepare,
    is_dispatched,
    redirect,
    replace_loader,
    saves_position,
    unshard,
    unwrap_loader,
)
from .._sidecar.ranks import world_size
from .batches import Batches, Source
from .order import Endless, Order
from .plan import Draw, Plan, batches_in, share_of
from .signals import shield
from .stream import Stream


class _Wrapper:
    """Has the attributes of the wrapped object, since a script may use them."""

    def __init__(self, wrapped: Any) -> None:
        self._wrapped = wrapped

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise AttributeError(name)
        return getattr(self._wrapped, name)

    def __setattr__(self, name: str, value: Any) -> None:
        if name.startswith("_") or not hasattr(self._wrapped, name):
            super().__setattr__(name, value)
        else:
            setattr(self._wrapped, name, value)


class _FixedLength(_Wrapper):
    """A pass continues where the last one ended. Otherwise the script would only see the beginning of a long stream."""

    def __init__(self, batches: Iterable[Any], length: int) -> None:
        super().__init__(batches)
        self._length, self._source = length, Endless(lambda: batches)

    def __len__(self) -> int:
        return self._length

    def __iter__(self) -> Iterator[Any]:
        return (next(self._source) for _ in range(self._length))

    def whole_pass(self) -> Iterator[Any]:
        """For a pass that does not train the job. If it has all batches, it begins with the first one."""
        has_all = known_length(self._wrapped) == self._length
        return _FixedLength.__iter__(_FixedLength(self._wrapped, self._length) if has_all else self)


class _AssignedSampler(_Wrapper):
    """Replaces the script's batch sampler. Ends when this epoch has no batches left, or none are free now."""

    def __init__(self, assigned: Batches, loader: Any, samples: Callable[[Draw], list[Any]]) -> None:
        super().__init__(loader.batch_sampler)
        self._assigned, self._samples = assigned, samples
        self._ahead = max(1, loader.num_workers * (loader.prefetch_factor or 2))  # batches prepared at a time

    def __len__(self) -> int:
        return len(self._wrapped)

    def __iter__(self) -> Iterator[list[Any]]:
        assigned = self._assigned
        # Does not wait while there are prepared batches that the script can train on.
        while assigned.next_in_pass(not assigned.has_prepared(), self._ahead):
            yield self._samples(assigned.prepare())


def _sampled(assigned: Batches, loader: Any, batches: Callable[[], Iterator[Any]],
             samples: Callable[[Draw], list[Any]]) -> Source:
    """Makes a DataLoader prepare only the batches that are assigned to this worker, when it is read for training.

    `batches` begins an iteration of `loader`. A pass may take several of them, which share their processes.
    """
    sampler, processes, size = _AssignedSampler(assigned, loader, samples), KeptProcesses(loader), _size(loader)
    assigned.selection = selection_of(loader.dataset, loader.sampler)
    shield(loader)

    def available() -> Iterator[Any]:
        if _size(loader) != size:
            warn_of_new_size(assigned)
        with contextlib.ExitStack() as beginning:  # until the first batch: accelerate's loaders only begin for that
            # Batches are counted in the order in which they were assigned.
            beginning.enter_context(changed(loader, batch_sampler=sampler, in_order=True))
            beginning.enter_context(processes.use())
            begun = False
            for batch in batches():
                if not begun:
                    beginning.close()
                    begun = True
                if assigned.deliver():
                    yield batch

    return Source(available, processes.stop)


def _size(loader: Any) -> tuple[int | None, int | None]:
    return known_length(loader.dataset), known_length(loader.batch_sampler)


def warn_of_new_size(assigned: Batches) -> None:
    assigned.warn("DatasetResized", "the number of training samples or batches has changed, but the job keeps the "
                  "size of an epoch with which it began; some samples are repeated or left out")


def _next_of_stream(assigned: Batches, stream: Stream) -> Iterator[Any]:
    draw, plan = assigned.prepare(), assigned.plan
    if not (assigned.over or assigned.extra):
        number = draw.epoch * plan.batches * plan.world + draw.position // plan.batch_size
        stream.seek(number if draw.leased else None)
    if assigned.deliver():
        yield stream.read()


def _indexed(loader: Any) -> Unsharded | None:
    """None for a stream."""
    inner = unwrap_loader(loader)
    if isinstance(inner.dataset, IterableDataset) or inner.batch_sampler is None or is_dispatched(loader):
        return None
    return unshard(inner.batch_sampler)


def _drops(loader: Any) -> bool:
    inner = unwrap_loader(loader)
    return any(getattr(each, "drop_last", False) for each in (inner, inner.batch_sampler))


def shorten(loader: Any, together: int = 1) -> None:
    """Gives a framework's DataLoader the length that it has under DDP. `together`: see `Plan`."""
    if (world := world_size()) > 1 and known_length(loader):
        kind, drops = type(loader), _drops(loader)
        force(loader, "__class__",
              subclass(kind, __len__=lambda own: share_of(kind.__len__(own), world, drops, together)))


def _part_of(batches: Callable[[], Iterator[Any]], count: int | None, every: int) -> Callable[[], Iterator[Any]]:
    """For a pass that does not train the job. As under DDP, it has a part of the data, and the loader's length."""
    return batches if every == 1 or not count else lambda: itertools.islice(batches(), 0, count * every, every)


def plan_of(loader: Any, batch_size: int, batches: int, together: int = 1) -> Plan:
    """For a loop over the script's own DataLoader, with so many batches in an epoch. They count whatever is in them."""
    found = _indexed(loader) or Unsharded(None)
    plan = Plan(0, batch_size, batches, parts=found.parts, part=found.part, together=together, world=world_size())
    if plan.world == 1:
        is_whole = found.parts > 1 and known_length(loader) == batches
        return plan._replace(samples=(len(found.batch_sampler) if is_whole else batches * found.parts) * batch_size)
    samples, own = -(-batches // together) * together * plan.samples_at_once, found.batch_sampler
    # The workers divide the last samples of PyTorch's own samplers. Of any other, they repeat whole batches.
    if (type(own) is BatchSampler and isinstance(own.sampler, (RandomSampler, SequentialSampler)) and together == 1
            and own.batch_size == batch_size and 0 < samples - len(own.sampler) < plan.samples_at_once):
        samples = len(own.sampler)
    return plan._replace(samples=samples)


def _pick(plan: Plan, positions: list[int], batch: Callable[[int], list[Any]], fewest: int) -> list[Any]:
    """The samples at these positions of a sampler's batches. Workers of equal size get complete batches."""
    size = plan.batch_size
    if positions[0] % size == 0 and positions == list(range(positions[0], positions[0] + size)):
        return batch(positions[0] // size)
    found = []
    for number, run in itertools.groupby(positions, lambda position: position // size):
        samples = batch(number)
        found += [samples[position % size] for position in run if position % size < len(samples)]
    return found + batch(0)[:fewest - len(found)] if len(found) < fewest else found


def _assign_to(assigned: Batches, loader: Any, continues: bool) -> Source:
    """For the script's own DataLoader.

    `continues`: an epoch continues in the sampler where the last one ended, instead of restarting it.
    """
    inner, batches = unwrap_loader(loader), functools.partial(type(loader).__iter__, loader)
    if (found := _indexed(loader)) is None:
        return Source(functools.partial(_next_of_stream, assigned, assigned.set_stream(loader, batches)))
    plan, length = assigned.plan, known_length(found.batch_sampler)
    count, fewest = plan.samples // plan.batch_size, plan.fewest(getattr(found.batch_sampler, "drop_last", False))
    made_in = assigned.epoch  # Lightning may make a new loader for an epoch

    def first() -> int:
        epoch = max(assigned.plan.before // plan.batches, made_in)
        return epoch * count // length if continues and length else epoch

    order = Order(found.batch_sampler, length or count, first, assigned.activity.note_progress, assigned.warn)
    assigned.set_order(order)

    def batch(epoch: int, number: int) -> list[Any]:
        if not continues:
            return order.batch(epoch, number % length if length else number)
        place = epoch * count + number % count
        return order.batch(*divmod(place, length)) if length else order.batch(0, place)  # it has no end

    source = _sampled(assigned, inner, batches,
                      lambda draw: _pick(plan, plan.own_part(draw), functools.partial(batch, draw.epoch), fewest))

    def end_pass() -> None:
        source.end_pass()
        if (length == count or plan.world > 1 and not continues) and not (assigned.training or assigned.over):
            order.end_epoch()

    return Source(source.available, end_pass)


def lease_in_place(assigned: Batches, loader: Any) -> None:
    """For loops that already have the DataLoader. It may be of any class, and keeps its length."""
    own, source = functools.partial(type(loader).__iter__, loader), _assign_to(assigned, loader, continues=False)
    whole = _part_of(own, known_length(loader), assigned.world)
    redirect(loader, lambda: assigned.iterate(source, whole), assign=patch)


class _Batches(_Wrapper, IterableDataset[Any]):
    def __iter__(self) -> Iterator[Any]:
        yield from self._wrapped

    def __len__(self) -> int:
        return len(self._wrapped)


class IterableLoader(DataLoader[Any]):
    """Makes a stream of any other iterable of batches. It has the attributes of that too."""

    def __init__(self, batches: Iterable[Any]) -> None:
        super().__init__(_Batches(batches), batch_size=None, collate_fn=lambda batch: batch)
        self._is_built = True

    def __getattr__(self, name: str) -> Any:
        if "dataset" not in vars(self):
            raise AttributeError(name)
        return getattr(self.dataset, name)

    def __setattr__(self, name: str, value: Any) -> None:
        if vars(self).get("_is_built") and name not in vars(self) and hasattr(self.dataset, name):
            setattr(self.dataset, name, value)
        else:
            super().__setattr__(name, value)


def _redirect(assigned: Batches, loader: DataLoader[Any], batches: Callable[[], Iterator[Any]],
              unprepared: int) -> DataLoader[Any]:
    """`unprepared`: its length until accelerate prepares it."""
    return redirect(loader, batches, is_last=assigned.ends_short_step,
                    length=lambda: unprepared if awaits_prepare(loader) and not assigned.epochs else assigned.length)


def make_loader(assigned: Batches, dataset: Any, batch_size: int, **options: Any) -> DataLoader[Any]:
    """A DataLoader whose samples are divided among all workers."""
    check_loader(dataset, batch_size, options)
    shuffle, drop_last = bool(options.get("shuffle")), bool(options.get("drop_last"))
    loader: DataLoader[Any] = DataLoader(dataset, batch_size, **options)
    samples = len(dataset)
    rank, size = assigned.ranks
    if (world := assigned.world) > 1:
        batches = share_of(len(loader), world * size, drop_last)
        count, counted = batches * size * world, min(samples, batches * world * size * batch_size)
    else:
        counted = samples - samples % batch_size if drop_last else samples
        count = batches_in(counted, batch_size)
        batches = -(-count // size)
        if count < len(loader):
            assigned.warn("LastSampleLeftOut", "the last batch of each epoch has one sample, which grapevine.loader() "
                          f"leaves out in a job, so an epoch has {count} batches instead of {count + 1}; pass "
                          "drop_last=True, or keep it with grapevine.share(DataLoader(...))")
    assigned.set_plan(plan := Plan(counted, batch_size, batches, samples, shuffle, parts=size, part=rank, world=world))
    fewest = min(plan.fewest(drop_last), samples)

    def own_samples(draw: Draw) -> list[int]:
        own = plan.own_part(draw)
        return own + random.Random(own[0]).sample(range(samples), fewest - len(own)) if len(own) < fewest else own

    own = functools.partial(DataLoader.__iter__, loader)
    source = assigned.source = _sampled(assigned, loader, own, own_samples)
    whole = _part_of(own, batches, world * size if world > 1 else 1)
    if size > 1:  # outside a job it is a DistributedSampler
        force(loader.sampler, "set_epoch", lambda epoch: None)
    return _redirect(assigned, loader, lambda: assigned.iterate(source, whole), count)


def share(assigned: Batches | None, batches: Iterable[Any], length: int | None) -> Iterable[Any]:
    """The script's own batches, with the arguments of `grapevine.share`. `assigned` is None outside a job."""
    count, every = epoch_length(batches, length), assigned.world if assigned is not None and length is None else 1

    def changed_copy(own: DataLoader[Any], read: Any) -> DataLoader[Any]:
        loader, plain = copy.copy(own), _FixedLength(read, count)
        if assigned is None:
            return redirect(loader, plain.__iter__, plain.__len__)
        batch_size = own.batch_size or getattr(own.batch_sampler, "batch_size", None) or 1
        assigned.set_plan(plan := plan_of(read, batch_size, share_of(count, every, _drops(own))), own.generator)
        continues = every == 1 and (plan.world == 1 or plan.samples % plan.samples_at_once == 0)
        source = assigned.source = _assign_to(assigned, loader if read is own else read, continues)
        if assigned.stream is None and saves_position(own):
            assigned.warn("LoaderPositionIgnored", "the job assigns the batches, so the position of the "
                          "StatefulDataLoader is neither saved nor restored; to resume the script's own checkpoint "
                          "within an epoch, use accelerate's skip_first_batches")

        def whole() -> Iterator[Any]:
            if assigned.stream is None or not isinstance(own.dataset, IterDataPipe):
                return plain.whole_pass()
            assigned.stream.close()  # a DataPipe has only one valid iterator
            return iter(_FixedLength(read, count))

        return _redirect(assigned, loader, lambda: assigned.iterate(source, _part_of(whole, plan.batches, every)),
                         plan.batches * plan.world)

    if (loader := replace_loader(batches, changed_copy)) is not None:
        return loader
    return _FixedLength(batches, count) if assigned is None else _SharedIterable(assigned, batches, count, every)


def _is_sequence(batches: Any) -> bool:
    """A subclass may iterate in another way than by its indices."""
    kind = type(batches)
    return (kind in (list, tuple, range, torch.Tensor) or (kind.__module__, kind.__name__) == ("numpy", "ndarray")
            ) and len(batches) > 0


class _SharedIterable(_FixedLength):
    """Batches that come from no DataLoader. Those of a sequence are divided by index, and any others as a stream."""

    def __init__(self, assigned: Batches, batches: Iterable[Any], count: int, every: int) -> None:
        """`count`: the batches of an epoch, of which `every` workers have a part."""
        super().__init__(batches, count)
        self._assigned, self._every, batch_size = assigned, every, getattr(batches, "batch_size", None) or 1
        own = share_of(count, every)
        assigned.set_plan(Plan(own * assigned.world * batch_size, batch_size, own, world=assigned.world),
                          getattr(batches, "generator", None))
        assigned.source, self._size = Source(self._available), known_length(batches)
        if _is_sequence(batches):
            assigned.sequence = batches
        else:
            assigned.is_plain_iterable = True
            stream = assigned.set_stream(IterableLoader(batches), lambda: iter(batches))
            stream.can_go_back = not isinstance(batches, Iterator)

    def __len__(self) -> int:
        return self._assigned.length

    def __iter__(self) -> Iterator[Any]:
        assigned = self._assigned
        return assigned.iterate(assigned.source, _part_of(self.whole_pass, assigned.plan.batches, self._every))

    def _available(self) -> Iterator[Any]:
        assigned, plan = self._assigned, self._assigned.plan
        if assigned.stream is not None:
            yield from _next_of_stream(assigned, assigned.stream)
            return
        draw = assigned.prepare()
        if not assigned.deliver():
            return
        if assigned.sequence is not None:
            if len(self._wrapped) != self._size:
                warn_of_new_size(assigned)
            epoch = draw.epoch - plan.before // plan.batches  # the script alone begins at the first element
            number = epoch * self._length * plan.world // self._every + draw.position // plan.batch_size
            yield self._wrapped[number % len(self._wrapped)]
        else:
            yield next(self._source)
