"""The script's batches while it gossips: each counts once in a data epoch, whoever trains on it."""

from __future__ import annotations

import contextlib
import copy
import functools
import itertools
import os
import random
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from torch.utils.data import DataLoader, IterableDataset

from .._checks import check_loader, epoch_length, known_length
from .._compat import force, patch
from .._compat.wrappers import Unsharded, awaits_prepare, redirected, replace_loader, unshard, unwrap_loader
from .._types import Unsupported
from .batches import Batches, Draw, Plan
from .order import Order
from .signals import shield
from .stream import FixedLength, Wrapper

_MOST_SKIPPED = 1000  # batches of a stream, before the first one that a member trains on


class _AssignedSampler(Wrapper):
    """Replaces the script's batch sampler. Ends when this epoch has no batches left, or none are free now."""

    def __init__(self, assigned: Batches, loader: Any, samples: Callable[[Draw], list[Any]]) -> None:
        super().__init__(loader.batch_sampler)
        self._assigned, self._samples = assigned, samples
        self._ahead = max(1, loader.num_workers * (loader.prefetch_factor or 2))  # batches prepared at a time

    def __len__(self) -> int:
        return len(self._wrapped)

    def __iter__(self) -> Iterator[Any]:
        return self._draw() if self._assigned.training else iter(self._wrapped)

    def _draw(self) -> Iterator[list[Any]]:
        assigned = self._assigned
        # Does not wait while there are prepared batches that the script can train on.
        while (draw := assigned.peek(not assigned.has_prepared(), self._ahead)) and draw.epoch <= assigned.epoch:
            yield self._samples(assigned.prepare())


def _replace_sampler(assigned: Batches, loader: Any, samples: Callable[[Draw], list[Any]]) -> None:
    """Makes a DataLoader prepare only the batches that are assigned to this worker."""
    patch(loader, "batch_sampler", _AssignedSampler(assigned, loader, samples))
    patch(loader, "persistent_workers", loader.num_workers > 0)  # an epoch may take several iterations
    patch(loader, "in_order", True)  # batches are counted in the order in which they were assigned
    shield(loader)


class _StreamReader:
    """A DataLoader without an index. Members train on different batches of it."""

    def __init__(self, assigned: Batches, loader: Any, batches: Callable[[], Iterable[Any]]) -> None:
        """`batches` begins the iteration of `loader`."""
        self._assigned, self._loader, self._batches = assigned, loader, batches
        self._parts = _own_parts(loader)
        shield(loader)
        if self._parts:
            patch(loader, "persistent_workers", False)  # they would keep the first part
        self._source: Iterator[Any] = iter(())
        self._read = 0

    def round(self) -> Iterator[Any]:
        draw = self._assigned.prepare()
        if not self._assigned.deliver():
            return
        place = draw.epoch * self._assigned.plan.batches + draw.position // self._assigned.plan.batch_size
        if self._read == 0 and place > _MOST_SKIPPED:
            self._read = place  # it joins late, and reading that far could take hours
        batch = self._next()
        while not self._parts and self._read <= place:  # reads on to the batch that it has leased
            batch = self._next()
        yield batch

    def _next(self) -> Any:
        for _ in range(len(self._parts) + 2):
            with contextlib.suppress(StopIteration):
                batch = next(self._source)
                self._read += 1
                return batch
            if self._parts:
                patch(self._loader, "dataset", self._parts[0]())
                self._parts.rotate(-1)
            self._source = iter(self._batches())  # at its end it begins again
        raise Unsupported("the training set has no batches")


def _own_parts(loader: Any) -> deque[Callable[[], Any]]:
    """The parts of a data set that has shards, as Hugging Face's have, in this member's order.

    Each member begins at another part, and a pod that replaces another at the same one. Empty if there are too few.
    """
    data, workers = loader.dataset, max(loader.num_workers, 1)
    count = getattr(data, "num_shards", 1) // workers  # each of the loader's processes reads shards of its own
    if count < 2 or (slot := int(os.environ["GRAPEVINE_POD"].split("-")[-2])) >= count:
        return deque()
    # 0, 1/2, 1/4, 3/4, 1/8, ... of the data set: far from each other, however many members there are.
    digits = (count - 1).bit_length()
    places = (int(f"{number:0{digits}b}"[::-1], 2) * count >> digits for number in range(2**digits))
    first = list(dict.fromkeys(places))[slot]
    return deque(functools.partial(data.shard, num_shards=count, index=(first + part) % count)
                 for part in range(count))


def _indexed(loader: Any) -> Unsharded | None:
    """None for a stream."""
    inner = unwrap_loader(loader)
    if isinstance(inner.dataset, IterableDataset) or inner.batch_sampler is None:
        return None
    return unshard(inner.batch_sampler)


def plan_of(loader: Any, batch_size: int, batches: int) -> Plan:
    """For a loop over the script's own DataLoader, with so many batches in an epoch. They count whatever is in them."""
    found = _indexed(loader)
    if found is None or found.parts == 1:
        return Plan(batches * batch_size, batch_size, batches)
    count = len(found.batch_sampler) if known_length(loader) == batches else batches * found.parts
    return Plan(count * batch_size, batch_size, batches, parts=found.parts, part=found.part)


def _pick(plan: Plan, positions: list[int], batch: Callable[[int], list[Any]], fewest: int) -> list[Any]:
    """The samples at these positions of a sampler's batches. Members of one size get whole batches."""
    size = plan.batch_size
    if positions[0] % size == 0 and positions == list(range(positions[0], positions[0] + size)):
        return batch(positions[0] // size)
    found = []
    for number, run in itertools.groupby(positions, lambda position: position // size):
        samples = batch(number)
        found += [samples[position % size] for position in run if position % size < len(samples)]
    return found + batch(0)[:fewest - len(found)] if len(found) < fewest else found


def _rounds(assigned: Batches, loader: Any, batches: Callable[[], Iterable[Any]], goes_on: bool) -> Callable[[], Any]:
    """What `Batches.iterate` needs for the script's own DataLoader, whose own iteration `batches` begins.

    `goes_on`: an epoch continues in the sampler where the last one has ended, and does not begin it again.
    """
    inner = unwrap_loader(loader)
    if (found := _indexed(loader)) is None:
        return _StreamReader(assigned, inner, batches).round
    plan, length = assigned.plan, known_length(found.batch_sampler)
    count, fewest = plan.samples // plan.batch_size, plan.fewest(getattr(found.batch_sampler, "drop_last", False))
    assigned.set_order(order := Order(found.batch_sampler, length or count))

    def batch(epoch: int, number: int) -> list[Any]:
        if not goes_on:
            return order.batch(epoch, number)
        place = epoch * count + number % count
        return order.batch(*divmod(place, length)) if length else order.batch(0, place)  # it has no end

    _replace_sampler(assigned, inner,
                     lambda draw: _pick(plan, plan.own_part(draw), functools.partial(batch, draw.epoch), fewest))
    return lambda: (batch for batch in batches() if assigned.deliver())


def lease_in_place(assigned: Batches, loader: Any) -> None:
    """For loops that already have the DataLoader. It may be of any class, and keeps its length."""
    own = type(loader).__iter__
    rounds = _rounds(assigned, loader, lambda: own(loader), goes_on=False)
    patch(loader, "__class__",
          redirected(loader, lambda: assigned.iterate(rounds) if assigned.training else own(loader)))


def make_loader(assigned: Batches, dataset: Any, batch_size: int, **options: Any) -> DataLoader[Any]:
    """A DataLoader whose samples are shared out among all members."""
    check_loader(dataset, batch_size, options)
    shuffle, drop_last = bool(options.get("shuffle")), bool(options.get("drop_last"))
    loader: DataLoader[Any] = DataLoader(dataset, batch_size, **options)
    samples = len(dataset)
    counted = samples - samples % batch_size if drop_last else samples
    count = counted // batch_size + (counted % batch_size >= 2)  # the operator drops a last batch of one sample
    rank, size = assigned.ranks
    assigned.set_plan(plan := Plan(counted, batch_size, -(-count // size), samples, shuffle, parts=size, part=rank))
    fewest = min(plan.fewest(drop_last), samples)

    def own_samples(draw: Draw) -> list[int]:
        own = plan.own_part(draw)
        return own + random.Random(own[0]).sample(range(samples), fewest - len(own)) if len(own) < fewest else own

    _replace_sampler(assigned, loader, own_samples)

    def batches() -> Iterator[Any]:
        if not assigned.training:
            return DataLoader.__iter__(loader)
        return assigned.iterate(lambda: (batch for batch in DataLoader.__iter__(loader) if assigned.deliver()))

    force(loader, "__class__", redirected(loader, batches, lambda: count if awaits_prepare(loader) else plan.batches))
    return loader


def share(assigned: Batches, batches: Iterable[Any], length: int | None) -> Iterable[Any]:
    """The script's own batches, counted towards the job's data epochs."""
    count = epoch_length(batches, length)
    loader = replace_loader(batches, lambda own: _share_loader(assigned, own, count))
    return _SharedIterable(assigned, batches, count) if loader is None else loader


def _share_loader(assigned: Batches, own: DataLoader[Any], count: int) -> DataLoader[Any]:
    """A copy of the script's DataLoader, with `count` batches in an epoch of all members together."""
    batch_size = own.batch_size or getattr(own.batch_sampler, "batch_size", None) or 1
    assigned.set_plan(plan_of(own, batch_size, count), own.generator)
    loader, begin = copy.copy(own), type(own).__iter__
    rounds = _rounds(assigned, loader, lambda: begin(loader), goes_on=True)
    plain = FixedLength(own, count)
    force(loader, "__class__",
          redirected(loader, lambda: assigned.iterate(rounds) if assigned.training else iter(plain), lambda: count))
    return loader


class _SharedIterable(Wrapper):
    """Other batches than those of a DataLoader: each member draws by itself."""

    def __init__(self, assigned: Batches, batches: Iterable[Any], count: int) -> None:
        super().__init__(batches)
        self._assigned, self._stream = assigned, FixedLength(batches, count)
        batch_size = getattr(batches, "batch_size", None) or 1
        assigned.set_plan(Plan(count * batch_size, batch_size, count), getattr(batches, "generator", None))

    def __len__(self) -> int:
        return len(self._stream)

    def __iter__(self) -> Iterator[Any]:
        return self._assigned.iterate(self._round) if self._assigned.training else iter(self._stream)

    def _round(self) -> Iterator[Any]:
        self._assigned.prepare()
        if self._assigned.deliver():
            yield self._stream.draw()
