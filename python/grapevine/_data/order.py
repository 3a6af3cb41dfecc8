"""The batches of the script's own batch sampler by their numbers, which are the same in every worker."""
from __future__ import annotations

import contextlib
from array import array
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import torch

from .._checks import known_length
from .._compat.datasets import state_of
from .._types import Unsupported
from .randomness import RANK_STRIDE, Randomness

_KEPT = 2  # epochs: the next one opens while the last one ends
# A sampler with a state cannot draw an epoch again, and a lost worker's batches may be several short epochs old.
_MOST_KEPT, _MOST_KEPT_SAMPLES = 100, 2**22
_STATELESS = ("torch.", "accelerate.", "transformers.", "trl.")  # their samplers depend only on seed and epoch


class Endless:
    """Calls `begin` for more batches whenever they end."""

    def __init__(self, begin: Callable[[], Iterable[Any]]) -> None:
        self._begin = begin
        self._source: Iterator[Any] = iter(())

    def __next__(self) -> Any:
        for _ in range(2):
            with contextlib.suppress(StopIteration):
                return next(self._source)
            self._source = iter(self._begin())
        raise Unsupported("the training set has no batches")

    def finish(self) -> None:
        """After the last batch: runs the code that follows it."""
        next(self._source, None)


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
    """The seed with which the script would shuffle outside a job."""
    own = [part.initial_seed for part in _parts(sampler) if isinstance(getattr(part, "initial_seed", None), int)]
    own += [generator.initial_seed() for generator in _generators(sampler)]
    return (own[0] if own else torch.initial_seed()) % 2**62


class _Epoch:
    """The batches of one epoch, drawn from the sampler as far as they are needed."""

    def __init__(self, sampler: Iterable[Any], seed: int, epoch: int) -> None:
        self._randomness = Randomness(seed + epoch, _generators(sampler))
        self._batches: list[Any] = []
        self.samples = 0  # in them
        self._finished = False
        with self._randomness:
            for part in _parts(sampler):
                if isinstance(getattr(part, "initial_seed", None), int):
                    part.initial_seed = seed
                if hasattr(part, "set_epoch"):
                    part.set_epoch(epoch)
        self._source = Endless(lambda: sampler)  # a sampler may have fewer batches than its length says

    def batch(self, number: int) -> list[Any]:
        self.draw(number + 1)
        return list(self._batches[number])

    def draw(self, length: int) -> None:
        if length > len(self._batches):
            with self._randomness:
                for _ in range(length - len(self._batches)):
                    samples = list(next(self._source))  # kept in an array if possible, which needs less memory
                    self._batches.append(array("q", samples) if all(type(each) is int for each in samples) else samples)
                    self.samples += len(samples)

    def finish(self, length: int, is_whole: bool) -> None:
        """Leaves the sampler as a loop over so many batches does. `is_whole`: it has no more."""
        self.draw(length)
        if is_whole and not self._finished:
            self._finished = True
            with self._randomness:
                self._source.finish()


class Order:
    def __init__(self, sampler: Iterable[Any], length: int, first: Callable[[], int] = int,
                 on_progress: Callable[[], None] = lambda: None,
                 warn: Callable[[str, str], None] = lambda *_: None) -> None:
        """`length`: batches in an epoch; the sampler may have more, or no end. `first`: the script's first epoch."""
        self._first, self._on_progress, self._warn = first, on_progress, warn
        self._is_custom = not all(type(each).__module__.startswith(_STATELESS) for each in _parts(sampler))
        self._may_have_state, self._has_state = self._is_custom, False
        # With this, it may change its state in some epochs only.
        self._knows_epoch = self._is_custom and any(hasattr(each, "set_epoch") for each in _parts(sampler))
        self.seed = seed_of(sampler)  # workers that join later get the first one's
        self.offset = 0  # of this rank's seed, where a script gives its ranks different batches that way
        self._sampler, self._length, self._is_whole = sampler, length, known_length(sampler) == length
        self._epochs: dict[int, _Epoch] = {}

    def reseed(self, seed: int, offset: int) -> None:
        self.seed, self.offset = seed, offset

    def batch(self, epoch: int, number: int) -> list[Any]:
        if epoch not in self._epochs:
            if self._may_have_state and epoch < max(self._epochs, default=0):
                self._warn("SamplerDrawnAgain", "a worker has to draw an earlier epoch from the script's sampler; if "
                           "that keeps a state, workers now have different orders, so some samples are repeated and "
                           "others left out; let its order depend only on a seed and on set_epoch()")
            self._finish()  # few samplers can be iterated over twice at a time
            self._pass_through(range(max(self._epochs) + 1 if self._epochs else self._first(), epoch))
            self._begin(epoch)
        return self._epochs[epoch].batch(number)

    def end_epoch(self) -> None:
        """The script's loop has ended at the end of the sampler, which it may now prepare for the next epoch."""
        if self._is_custom:
            self._finish()

    def note_carry(self, carry: list[Any]) -> None:
        """A sampler among these gets its state from another worker."""
        if any(part is each for part in _parts(self._sampler) for each in carry):
            self._may_have_state = self._knows_epoch = False

    def _finish(self) -> None:
        for each in self._epochs.values():
            each.finish(self._length, self._is_whole)

    def _begin(self, epoch: int) -> None:
        while len(self._epochs) >= _KEPT and not (
                self._may_have_state and len(self._epochs) < _MOST_KEPT
                and sum(each.samples for each in self._epochs.values()) < _MOST_KEPT_SAMPLES):
            del self._epochs[min(self._epochs)]
        self._epochs[epoch] = _Epoch(self._sampler, (self.seed + self.offset * RANK_STRIDE) % 2**62, epoch)

    def _pass_through(self, epochs: range) -> None:
        """Those that have passed without this worker. A sampler may keep a state, as by shuffling a list in place."""
        for epoch in epochs:
            if not (self._may_have_state or self._knows_epoch):
                return
            before, is_first = self._state(), not self._epochs  # in which it may only fill a cache
            self._begin(epoch)
            self._epochs[epoch].draw(1)
            if self._may_have_state or before != self._state():
                self._finish()
                self._may_have_state = self._has_state or before != self._state()
                self._has_state = self._may_have_state and not is_first
            else:
                del self._epochs[epoch]
            self._on_progress()

    def _state(self) -> list[Any]:
        return [state_of(each) for each in _parts(self._sampler)]
