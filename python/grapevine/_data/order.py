"""The batches of the script's own batch sampler, by their numbers: each member trains on those that it has leased."""

from __future__ import annotations

import itertools
import random
import sys
from array import array
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

import torch

from .._types import Unsupported

_KEPT = 2  # data epochs: the next one opens while the last one ends
_APART = 1_000_003  # more than the data epochs, which are added to a seed too


def _parts(sampler: Any) -> Iterator[Any]:
    """A batch sampler and those that it draws from, as libraries nest them."""
    seen: list[Any] = []
    waiting = [sampler]
    while waiting:
        part = waiting.pop()
        if part is None or any(part is each for each in seen):
            continue
        seen.append(part)
        yield part
        waiting += [getattr(part, name, None) for name in ("sampler", "batch_sampler")]


def _generators(sampler: Any) -> list[torch.Generator]:
    return [part.generator for part in _parts(sampler) if isinstance(getattr(part, "generator", None), torch.Generator)]


def seed_of(sampler: Any) -> int:
    """The seed by which a process would shuffle without others."""
    own = [part.initial_seed for part in _parts(sampler) if isinstance(getattr(part, "initial_seed", None), int)]
    own += [generator.initial_seed() for generator in _generators(sampler)]
    return (own[0] if own else torch.initial_seed()) % 2**62


class _Randomness:
    """While it is entered, all random numbers come from one seed. Otherwise, they are the script's own."""

    def __init__(self, seed: int, generators: Sequence[torch.Generator]) -> None:
        self._generators = [torch.default_generator, *generators]
        self._numpy = sys.modules.get("numpy")
        own = self._states()
        for generator in self._generators:
            generator.manual_seed(seed)
        random.seed(seed)
        if self._numpy is not None:
            self._numpy.random.seed(seed % 2**32)
        self._other = self._states()
        self._set(own)

    def __enter__(self) -> None:
        self._swap()

    def __exit__(self, *_: object) -> None:
        self._swap()

    def _swap(self) -> None:
        now = self._states()
        self._set(self._other)
        self._other = now

    def _states(self) -> tuple[Any, ...]:
        return ([generator.get_state() for generator in self._generators], random.getstate(),
                self._numpy.random.get_state() if self._numpy is not None else None)

    def _set(self, states: tuple[Any, ...]) -> None:
        for generator, state in zip(self._generators, states[0], strict=True):
            generator.set_state(state)
        random.setstate(states[1])
        if self._numpy is not None:
            self._numpy.random.set_state(states[2])


class _Epoch:
    """The batches of one data epoch, drawn from the sampler as far as they are needed."""

    def __init__(self, sampler: Iterable[Any], seed: int, data_epoch: int) -> None:
        self._randomness = _Randomness(seed + data_epoch, _generators(sampler))
        self._batches: list[Any] = []
        with self._randomness:
            for part in _parts(sampler):
                if isinstance(getattr(part, "initial_seed", None), int):
                    part.initial_seed = seed
                if hasattr(part, "set_epoch"):
                    part.set_epoch(data_epoch)
            self._source = _endless(sampler)

    def batch(self, number: int) -> list[Any]:
        if number >= len(self._batches):
            with self._randomness:
                self._batches += itertools.islice(self._source, number + 1 - len(self._batches))
        if not self._batches:
            raise Unsupported("the loader's batch sampler has no batches")
        return list(self._batches[number])

    def draw_rest(self, length: int) -> None:
        if (rest := length - len(self._batches)) > 0:
            with self._randomness:
                self._batches += itertools.islice(self._source, rest)


def _endless(sampler: Iterable[Any]) -> Iterator[Any]:
    """Begins again at the end, since a sampler may have fewer batches than its length says. Ends if it has none."""
    while True:
        batch = None
        for batch in sampler:
            yield _compact(batch)
        if batch is None:
            return


def _compact(batch: Iterable[Any]) -> Any:
    """A few bytes for each sample."""
    samples = list(batch)
    return array("q", samples) if all(type(each) is int for each in samples) else samples


class Order:
    """The same batches under the same numbers in every member."""

    def __init__(self, sampler: Iterable[Any], length: int) -> None:
        """`length`: batches in a data epoch. The sampler may have more, or no end."""
        self.seed = seed_of(sampler)  # members that come later get the first one's
        self.offset = 0  # of this rank's seed, where a script gives its ranks different batches that way
        self._sampler, self._length = sampler, length
        self._epochs: dict[int, _Epoch] = {}

    def reseed(self, seed: int, offset: int) -> None:
        self.seed, self.offset = seed, offset

    def batch(self, data_epoch: int, number: int) -> list[Any]:
        if data_epoch not in self._epochs:
            for epoch in self._epochs.values():
                epoch.draw_rest(self._length)  # few samplers can be iterated over twice at a time
            if len(self._epochs) == _KEPT:
                del self._epochs[min(self._epochs)]
            self._epochs[data_epoch] = _Epoch(self._sampler, (self.seed + self.offset * _APART) % 2**62, data_epoch)
        return self._epochs[data_epoch].batch(number)
