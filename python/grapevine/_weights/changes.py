"""Notices tensors that the script changes without an optimiser, by samples of their values."""
from __future__ import annotations

from collections.abc import Callable, Iterable

import torch

from .._compat import shards
from .._sidecar.group import Group
from .limits import Limits
from .tensors import Slot, some_of

_ELEMENTS = 1021  # of each tensor; a prime, so that they are in different columns
_CHANGED = 0.01  # relative; less may be rounding by a cast or an exchange
_BETWEEN_LOOKS = 50  # occasions; more in a long job
_CLEAN_LOOKS = 2  # in a row, which show that a script has no constraint


def _sample(slot: Slot) -> torch.Tensor | None:
    part = slot.tensor()
    if not shards.is_plain(part):
        return None
    places = torch.arange(min(part.numel(), _ELEMENTS), device=part.device) * max(part.numel() - 1, 0)
    return part.take(places // max(len(places) - 1, 1)).float().nan_to_num()


def _are_equal(old: torch.Tensor | None, new: torch.Tensor | None) -> bool:
    """Also if the samples cannot be compared."""
    return old is None or new is None or old.shape != new.shape or old.equal(new.to(old.device))


def _differ(old: torch.Tensor | None, new: torch.Tensor | None) -> bool:
    return (old is not None and new is not None and old.shape == new.shape
            and bool((new.to(old.device) - old).norm() > _CHANGED * old.norm()))


class _Looks:
    """Chooses the occasions for a look, which waits for a GPU: most at the beginning and at the end of the job."""

    def __init__(self, left: Callable[[], int]) -> None:
        """`left`: the batches that the job still has to do."""
        self._left, self._left_at_look = left, 0
        self._count, self._next = 0, 1

    def is_due(self) -> bool:
        """Call it on each occasion."""
        self._count += 1
        if self._count < self._next and not 0 < 2 * self._left() <= self._left_at_look:
            return False
        self._next = self._count + min(self._count, _BETWEEN_LOOKS + self._count // 10)
        self._left_at_look = self._left()
        return True


class Changes:
    """Compares a sample of each frozen parameter with its first values. It looks at this rank's parts only."""

    def __init__(self, frozen: Iterable[Slot], warn: Callable[[str, str], None]) -> None:
        """`frozen`: a view of those that are not averaged."""
        self._frozen, self._warn = frozen, warn
        self._first: dict[str, torch.Tensor | None] = {}

    def restart(self) -> None:
        """The tensors have the job's values."""
        self._first = {each.name: _sample(each) for each in self._frozen}

    def check(self) -> None:
        """Waits for a GPU."""
        if names := [each.name for each in self._frozen if _differ(self._first.get(each.name), _sample(each))]:
            self._frozen = []
            self._warn("FrozenWeightsChanged", f"the script changes the frozen parameters {some_of(names)}, which are "
                       "not averaged, so they differ between workers. Unless they only follow the trained ones, use "
                       "--set script.exchangeFrozen=true or exchange_frozen=True")


class Constraints:
    """Finds a script that changes the weights between a step and its next batch, as by a mask or a clamp.

    Other workers must get the weights from after that. But not if the script also sets them between a batch and its
    step, as a binary network does from a copy: an evaluation may then have left other weights in the model.
    All ranks call each method.
    """

    def __init__(self, trained: list[Slot], group: Group, left: Callable[[], int], uses: Callable[[], int],
                 limits: Limits) -> None:
        """`left`: see `_Looks`. `uses`: see `SharedBuffer.uses`."""
        self._slots, self._group, self._looks, self._uses = trained, group, _Looks(left), uses
        self._samples: list[torch.Tensor | None] | None = None
        self._sampled_at, self._at_batch = 0, False
        self._limits, self._has_new_limit = limits, False
        self._was_seen = False  # such a change
        self._watches = False  # in this iteration
        self._clean = 0  # watched iterations since the last one with such a change
        self._overwritten = 0  # watched iterations in a row after which the script has set the weights

    @property
    def possible(self) -> bool:
        return self._clean <= _CLEAN_LOOKS and self._overwritten < 2  # a single change may be an edit

    @property
    def seen(self) -> bool:
        return self._was_seen and self.possible

    def begin_iteration(self) -> None:
        """At its first step."""
        self._watches = self._looks.is_due() or 0 < self._clean <= _CLEAN_LOOKS or self._has_new_limit
        self._has_new_limit = False
        self._clean += self._watches

    def sample(self, at_batch: bool) -> None:
        """After a step, and when the script takes its next batch."""
        if self._watches and (self._clean == 0 or not at_batch):
            self._samples, self._sampled_at, self._at_batch = list(map(_sample, self._slots)), self._uses(), at_batch

    def compare(self) -> None:
        """When the script takes a batch, or an optimiser is about to use the weights."""
        samples, self._samples = self._samples, None
        if samples is None or self._sampled_at != self._uses():
            return
        changes = [None if old is None or new is None or _are_equal(old, new) else (old, new)
                   for old, new in zip(samples, map(_sample, self._slots), strict=True)]
        changed = not self._group.meet(not any(changes))
        if self._at_batch:
            self._overwritten = self._overwritten + 1 if changed else 0
            return
        new_limits = sum(self._limits.note_look(*pair) for pair in zip(self._slots, changes, strict=True))
        if changed:
            self._clean, self._was_seen = 0, True
            self._has_new_limit |= not self._group.meet(not new_limits)
