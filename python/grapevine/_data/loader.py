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

from .._accepted import check_loader, known_length, length_of
from .._errors import Unsupported
from .._job.member import Member
from .._sidecar import torchrun as _torchrun
from . import signals as _slurm
from .order import Order
from .plan import Draw, Plan
from .samplers import Whole, accelerate_runs, whole
from .stream import PREPARED, Stream, Wrapper, divert, exchange

_MOST_SKIPPED = 1000  # batches of a stream, before the first one that a member trains on


class _Turns:
    """Tells a DataLoader which samples are next. Ends when none are left in this data epoch, or none are free now."""

    def __init__(self, member: Member, ahead: int, samples: Callable[[Draw], list[Any]]) -> None:
        """`ahead`: how many batches the loader prepares at a time."""
        self._member, self._ahead, self._samples = member, ahead, samples

    def __iter__(self) -> Iterator[list[Any]]:
        member = self._member
        while True:
            # Does not wait while there are prepared batches that the script can train on.
            draw = member.peek(wait=not member.prepares(), want=self._ahead)
            if draw is None or draw.data_epoch > member.data_epoch:
                return
            yield self._samples(member.prepare())


def _passes(member: Member, round_of: Callable[[], Iterable[Any]]) -> Iterator[Any]:
    """The batches of this member in its data epoch. `round_of` gives those that it can have now."""
    member.in_pass = True
    try:
        while (draw := member.peek(wait=True)) is not None and draw.data_epoch <= member.data_epoch:
            yield from round_of()
        member.trains = False
    finally:
        member.in_pass = False
        member.end_pass()


class _Leased(Wrapper):
    """In place of the script's own batch sampler: gives out the batches that this member has leased."""

    def __init__(self, member: Member, sampler: Any, turns: _Turns) -> None:
        super().__init__(sampler)
        self._member, self._turns = member, turns

    def __len__(self) -> int:
        return len(self._wrapped)

    def __iter__(self) -> Iterator[Any]:
        # If the script only looks at the data, this does not count.
        return iter(self._turns if self._member.trains else self._wrapped)


def _lease(member: Member, loader: Any, samples: Callable[[Draw], list[Any]]) -> None:
    """Makes a DataLoader prepare only the batches that this member has leased."""
    workers = loader.num_workers
    turns = _Turns(member, max(1, workers * (loader.prefetch_factor or 2)), samples)
    # A DataLoader refuses to have these set, since its iterators may have read them.
    object.__setattr__(loader, "batch_sampler", _Leased(member, loader.batch_sampler, turns))
    object.__setattr__(loader, "persistent_workers", workers > 0)  # a pass may take more than one round
    if _torchrun.has_started_this() and workers > 0:
        loader.worker_init_fn = functools.partial(_torchrun.start_loader_process, loader.worker_init_fn)
    _slurm.shield(loader)
    loader.in_order = True  # members count their batches in the order in which they were given out


class _Stream:
    """A DataLoader without an index. Members train on different batches of it."""

    def __init__(self, member: Member, loader: Any, batches: Callable[[], Iterable[Any]]) -> None:
        """`batches` begins the iteration of `loader`."""
        self._member, self._loader, self._batches = member, loader, batches
        self._parts = _own_parts(loader)
        _slurm.shield(loader)
        if self._parts:
            object.__setattr__(loader, "persistent_workers", False)  # they would keep the first part
        self._source: Iterator[Any] = iter(())
        self._read = 0

    def round(self) -> Iterator[Any]:
        draw = self._member.prepare()
        if not self._member.deliver():
            return
        assert self._member.plan is not None
        place = draw.data_epoch * self._member.plan.batches + draw.position // self._member.plan.batch_size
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
                object.__setattr__(self._loader, "dataset", self._parts[0]())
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


def _indexed(loader: Any) -> Whole | None:
    """None for a stream."""
    inner = getattr(loader, "base_dataloader", loader)  # in accelerate's
    if isinstance(inner.dataset, IterableDataset) or inner.batch_sampler is None:
        return None
    return whole(inner.batch_sampler)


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


def _rounds(member: Member, loader: Any, batches: Callable[[], Iterable[Any]], goes_on: bool) -> Callable[[], Any]:
    """What _passes needs for the script's own DataLoader, whose own iteration `batches` begins.

    `goes_on`: an epoch continues in the sampler where the last one has ended, and does not begin it again.
    """
    inner = getattr(loader, "base_dataloader", loader)
    if (found := _indexed(loader)) is None:
        return _Stream(member, inner, batches).round
    assert member.plan is not None
    plan, length = member.plan, known_length(found.batch_sampler)
    count, fewest = plan.samples // plan.batch_size, plan.fewest(getattr(found.batch_sampler, "drop_last", False))
    order = member.order = Order(found.batch_sampler, length or count)

    def batch(data_epoch: int, number: int) -> list[Any]:
        if not goes_on:
            return order.batch(data_epoch, number)
        place = data_epoch * count + number % count
        return order.batch(*divmod(place, length)) if length else order.batch(0, place)  # it has no end

    _lease(member, inner,
           lambda draw: _pick(plan, plan.own_part(draw), functools.partial(batch, draw.data_epoch), fewest))
    return lambda: (batch for batch in batches() if member.deliver())


def is_leased(loader: Any) -> bool:
    """Whether it gives out only the batches that this member has leased."""
    return getattr(type(loader), PREPARED, False)


def lease_in_place(member: Member, loader: Any) -> None:
    """For loops that already have the DataLoader. It may be of any class, and keeps its length."""
    own = type(loader).__iter__
    rounds = _rounds(member, loader, lambda: own(loader), goes_on=False)
    divert(loader, lambda: _passes(member, rounds) if member.trains else own(loader))


def make_loader(member: Member, dataset: Any, batch_size: int, **options: Any) -> DataLoader[Any]:
    """A DataLoader whose samples are shared out among all members."""
    check_loader(dataset, batch_size, options)
    shuffle, drop_last = bool(options.get("shuffle")), bool(options.get("drop_last"))
    loader: DataLoader[Any] = DataLoader(dataset, batch_size, **options)
    samples = len(dataset)
    counted = samples - samples % batch_size if drop_last else samples
    count = counted // batch_size + (counted % batch_size >= 2)  # the operator drops a last batch of one sample
    rank, size = member.group.ranks
    plan = member.plan = Plan(counted, batch_size, -(-count // size), samples, shuffle, parts=size, part=rank)
    fewest = min(plan.fewest(drop_last), samples)

    def own_samples(draw: Draw) -> list[int]:
        own = plan.own_part(draw)
        return own + random.Random(own[0]).sample(range(samples), fewest - len(own)) if len(own) < fewest else own

    _lease(member, loader, own_samples)

    def batches() -> Iterator[Any]:
        return _passes(member, lambda: (batch for batch in DataLoader.__iter__(loader) if member.deliver()))

    divert(loader, lambda: batches() if member.trains else DataLoader.__iter__(loader),
           lambda: count if PREPARED not in vars(loader) and accelerate_runs() else plan.batches)
    return loader


def share(member: Member, batches: Iterable[Any], length: int | None) -> Iterable[Any]:
    """The script's own batches, counted towards the job's data epochs."""
    count = length_of(batches) if length is None else length
    loader = exchange(batches, lambda own: _share_loader(member, own, count))
    return Share(member, batches, count) if loader is None else loader


def _share_loader(member: Member, own: DataLoader[Any], count: int) -> DataLoader[Any]:
    """A copy of the script's DataLoader, with `count` batches in an epoch of all members together."""
    batch_size = own.batch_size or getattr(own.batch_sampler, "batch_size", None) or 1
    member.plan = plan_of(own, batch_size, count)
    member.generator = own.generator
    loader, begin = copy.copy(own), type(own).__iter__
    rounds = _rounds(member, loader, lambda: begin(loader), goes_on=True)
    plain = Stream(own, count)
    divert(loader, lambda: _passes(member, rounds) if member.trains else iter(plain), lambda: count)
    return loader


class Share(Wrapper):
    """Other batches than those of a DataLoader: each member draws by itself."""

    def __init__(self, member: Member, batches: Iterable[Any], count: int) -> None:
        super().__init__(batches)
        self._member, self._stream = member, Stream(batches, count)
        batch_size = getattr(batches, "batch_size", None) or 1
        member.plan = Plan(count * batch_size, batch_size, count)
        member.generator = getattr(batches, "generator", None)

    def __len__(self) -> int:
        return len(self._stream)

    def __iter__(self) -> Iterator[Any]:
        return _passes(self._member, self._round) if self._member.trains else iter(self._stream)

    def _round(self) -> Iterator[Any]:
        self._member.prepare()
        if self._member.deliver():
            yield self._stream.draw()
