"""Notices tensors that the script changes without an optimiser, mostly by samples of their values."""

import contextlib
from collections.abc import Callable, Iterator

import torch

from .._compat import shards
from .._compat.torch import Writes, keeps_statistics
from .._sidecar.group import Group
from .tensors import Slot, some_of

_ELEMENTS = 1021  # of each tensor; a prime, so that they are in different columns
_CHANGED = 0.01  # relative; less may be rounding by a cast or an exchange
_TENSORS = 8  # that `Overwrites` looks at
_FIRST_ADDS, _ADDS_BETWEEN = 16, 50  # after which it looks: each of the first ones, and then one in so many
_WATCHED, _UNWATCHED = 8, 50  # iterations that `Constraints` watches in a row, and between two single ones
_LOST_ZEROS = 0.05  # the share that counts


def _sample(slot: Slot) -> torch.Tensor | None:
    part = slot.tensor()
    if not shards.is_plain(part):
        return None
    places = torch.arange(min(part.numel(), _ELEMENTS), device=part.device) * max(part.numel() - 1, 0)
    return part.take(places // max(len(places) - 1, 1)).float().nan_to_num()


def _are_equal(old: torch.Tensor | None, new: torch.Tensor | None) -> bool:
    """Also if the samples cannot be compared."""
    return old is None or new is None or old.shape != new.shape or old.equal(new.to(old.device))


class Changes:
    """Compares a sample of each tensor with its first values. It looks at this rank's parts only."""

    def __init__(self, frozen: list[Slot], averaged: list[Slot], warn: Callable[[str, str], None]) -> None:
        """`frozen`: the parameters that are not averaged."""
        self._warn = warn
        self._frozen = frozen
        self._buffers = [each for each in averaged if not each.trained and not keeps_statistics(each.module)
                         and each.key not in ("running_mean", "running_var")]
        self._first: dict[str, torch.Tensor | None] = {}

    def restart(self) -> None:
        """The tensors have the job's values."""
        self._first = {each.name: _sample(each) for each in (*self._frozen, *self._buffers)}

    def check(self) -> None:
        """Waits for a GPU."""
        if names := self._changed(self._frozen):
            self._frozen = []
            self._warn("FrozenWeightsChanged", f"the script changes the frozen parameters {some_of(names)}, which are "
                       "not averaged, so they differ between workers. Unless they only follow the trained ones, use "
                       "--set script.exchangeFrozen=true or exchange_frozen=True")
        if names := self._changed([each for each in self._buffers if each.is_averaged]):
            self._buffers = []
            self._warn("BuffersAveraged", f"the buffers {some_of(names)} change, and workers average them. That is "
                       "right for moving averages, but wrong for queues and memory banks; to keep one local, use "
                       f"--set 'script.localBuffers=[{names[0]}]' or local_buffers=[\"{names[0]}\"]")

    def _changed(self, slots: list[Slot]) -> list[str]:
        pairs = [(each.name, first, now) for each in slots
                 if (first := self._first.get(each.name)) is not None and (now := _sample(each)) is not None]
        return [name for name, first, now in pairs
                if first.shape == now.shape and (now.to(first.device) - first).norm() > _CHANGED * first.norm()]


class Zeros:
    """Finds zeros that the script sets and exchanges remove, as when each worker prunes by its own gradients.

    It looks at this rank's parts only, and most often at the beginning and at the end of the job.
    """

    def __init__(self, averaged: list[Slot], warn: Callable[[str, str], None], left: Callable[[], int]) -> None:
        """`left`: the batches that the job still has to do."""
        self._slots, self._warn, self._left = [each for each in averaged if each.trained], warn, left
        self._adds, self._next = 0, 1
        self._left_at_look = 0
        self._lost: list[dict[str, int]] = []  # at the last two looks: the zeros of each tensor that has lost some

    @contextlib.contextmanager
    def around_add(self) -> Iterator[None]:
        """Of other workers' changes. From time to time it waits for a GPU."""
        self._adds += 1
        if self._adds < self._next and not 0 < 2 * self._left() <= self._left_at_look:
            yield
            return
        self._next = self._adds + min(self._adds, _ADDS_BETWEEN + self._adds // 10)
        self._left_at_look = self._left()
        before = {slot: (zeros, _sample(slot)) for slot in self._slots if (zeros := _zeros(slot))}
        yield
        if before and all(_are_equal(sample, _sample(slot)) for slot, (_, sample) in before.items()):
            return  # no exchange has taken place, as after the peers' last steps
        lost = {slot.name: zeros for slot, (zeros, _) in before.items() if _zeros(slot) < (1 - _LOST_ZEROS) * zeros}
        self._lost = [*self._lost[-1:], lost]

    def check(self) -> None:
        """At the end. Zeros that have returned since an earlier loss were set by the script."""
        earlier, last = self._lost if len(self._lost) == 2 else ({}, {})
        if names := [name for name, zeros in last.items() if zeros >= earlier.get(name, zeros + 1)]:
            self._warn("MasksDiffer", f"exchanges change elements of {some_of(names)} that the script keeps at zero, "
                       "most of all if workers have different masks, so the final model has fewer zeros than the "
                       "script sets; apply the mask again before you save the model")


def _zeros(slot: Slot) -> int:
    part = slot.tensor()
    return part.numel() - int(part.count_nonzero()) if shards.is_plain(part) else 0


class Overwrites:
    """Finds a script that sets the weights between taking a batch and its step, as binary networks do from a copy.

    It would lose the changes that are added at the end of an iteration, so it has to get them within its step.
    All ranks call each method.
    """

    def __init__(self, averaged: list[Slot], group: Group) -> None:
        trained = [each for each in averaged if each.trained]
        trained = [each for each in trained if len(each.shape) > 1] or trained
        self._slots, self._group = trained[::max(1, len(trained) // _TENSORS)], group
        self._samples: list[torch.Tensor | None] | None = None
        self._adds = self._in_a_row = 0

    @property
    def found(self) -> bool:
        return self._in_a_row >= 2  # a single change may be an edit

    def sample(self) -> None:
        """At the end of an iteration in which changes were added."""
        self._adds += 1
        if not self.found and (self._adds <= _FIRST_ADDS or self._adds % _ADDS_BETWEEN == 0 or self._in_a_row):
            self._samples = [_sample(each) for each in self._slots]

    def compare(self) -> None:
        """Before an optimiser changes the weights. Waits for a GPU if there is a sample."""
        if self._samples is None:
            return
        kept = all(map(_are_equal, self._samples, map(_sample, self._slots)))
        self._in_a_row = 0 if self._group.meet(kept) else self._in_a_row + 1
        self._samples = None


class Constraints:
    """Finds a script that writes to the weights between a step and its next batch, as for a clamp or a mask.

    Its forward pass may rely on that, so it has to get other workers' changes within its step. A clamp must be found
    before it has changed any value. All ranks call each method.
    """

    def __init__(self, parameters: list[torch.Tensor], group: Group) -> None:
        self._parameters, self._group = parameters, group
        self._writes: Writes | None = None
        self._iterations = self._found_in = 0

    @property
    def found(self) -> bool:
        return self._found_in > 0 and self._is_recent

    @property
    def _is_recent(self) -> bool:
        return self._iterations < self._found_in + _WATCHED

    def watch(self, begins_iteration: bool) -> None:
        """A step has ended."""
        self._iterations += begins_iteration
        if self._is_recent or self._iterations % _UNWATCHED == 0:
            self._writes = Writes(self._parameters)

    def look(self) -> None:
        """Before the next step or batch."""
        writes, self._writes = self._writes, None
        if writes is not None and not self._group.meet(not writes.end()):
            self._found_in = self._iterations


class Loads:
    """Finds a script that has loaded other weights since its last step, such as those of its best epoch."""

    def __init__(self, averaged: list[Slot], parameters: list[torch.Tensor], steps: Callable[[], int]) -> None:
        """`parameters`: those of the optimisers."""
        self._trained, self._steps = set(map(id, parameters)), steps
        self._slots = [each for each in averaged if id(each.full()) in self._trained]
        self._before: list[torch.Tensor | None] = []  # which a script may load again, as after an evaluation
        self._loaded_at: int | None = None

    @property
    def found(self) -> bool:
        return self._loaded_at == self._steps()

    @contextlib.contextmanager
    def around_load(self, module: torch.nn.Module) -> Iterator[None]:
        if self._trained.isdisjoint(map(id, module.parameters())):
            yield
            return
        if not self.found:
            self._before = list(map(_sample, self._slots))
        yield
        self._loaded_at = None if all(map(_are_equal, self._before, map(_sample, self._slots))) else self._steps()
