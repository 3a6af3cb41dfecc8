"""Shows the sidecar what this rank is doing, in shared memory: worker/script/script_activity.h has the layout."""
from __future__ import annotations

import atexit
import contextlib
import enum
import faulthandler
import mmap
import os
import signal
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from torch.overrides import TorchFunctionMode

from .._compat.torch import ForwardHook
from .protocol import MOST_RANKS
from .ranks import Ranks

_WORDS_OF_RANK = 3


class Place(enum.IntEnum):
    LOADER = 1
    STEP = 2
    EVALUATION = 3  # the chief evaluates or saves, and keeps its role
    OTHER = 4


_OUTSIDE_OF_STEPS = Place.EVALUATION, Place.OTHER


def _register_stack_signal() -> int:
    """Makes a signal that the script does not use print all stacks, even in C code. Returns it; 0 if none is free."""
    for number in range(signal.SIGRTMAX - 4, signal.SIGRTMIN, -1):  # some tools use the last ones
        if signal.getsignal(number) == signal.SIG_DFL:
            faulthandler.register(number, file=2, all_threads=True)
            return number
    return 0


class _EachCall(TorchFunctionMode):
    def __init__(self, action: Callable[[], None]) -> None:
        super().__init__()
        self._action = action

    def __torch_function__(self, function: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        self._action()
        return function(*args, **(kwargs or {}))


class Activity:
    """No method communicates, so a rank may call one that the others do not."""

    def __init__(self, ranks: Ranks) -> None:
        self._rank, self._ranks = ranks.rank, min(ranks.size, MOST_RANKS)
        self._words = memoryview(bytearray(4 * (1 + _WORDS_OF_RANK * MOST_RANKS))).cast("I")  # until `attach`
        self._own = 1 + _WORDS_OF_RANK * (ranks.rank % MOST_RANKS)
        self.place, self._count = Place.OTHER, 0
        self._process = os.getpid()
        self._forward_passes: ForwardHook | None = None  # from the first step on

    def attach(self, file: int) -> None:
        """Takes ownership of the sidecar's file."""
        self._words = memoryview(mmap.mmap(file, 0)).cast("I")
        os.close(file)
        self.enter(self.place)
        if self._rank < MOST_RANKS and (number := _register_stack_signal()):
            self._words[self._own + 2] = number
            self._words[self._own + 1] = os.getpid()
            atexit.register(self._detach)

    def _detach(self) -> None:
        """The signal would kill a Python that is shutting down, or the next process with this id."""
        if self._words[self._own + 1] == os.getpid():
            self._words[self._own] = self._words[self._own + 1] = 0

    def enter(self, place: Place) -> None:
        self.place = place
        self.note_progress()
        if self._forward_passes is not None:  # a long validation is no stall
            self._forward_passes.switch(place in _OUTSIDE_OF_STEPS)
        elif place is Place.STEP:
            self._forward_passes = ForwardHook(
                lambda: self.note_progress() if os.getpid() == self._process else None)

    def note_progress(self) -> None:
        self._count = (self._count + 1) % 2**24
        self._words[self._own] = self._count << 8 | self.place

    def watch(self, load: Callable[[], Iterable[Any]]) -> Iterator[Any]:
        """Yields the batches of `load`. The script is in its step while it has one."""
        self.enter(Place.LOADER)
        for batch in load():
            self.enter(Place.STEP)
            yield batch
            self.enter(Place.LOADER)
        self.enter(Place.OTHER)

    @contextlib.contextmanager
    def working_on_state(self) -> Iterator[None]:
        """Within, each operation on a tensor is progress, also in the script's `state_dict` and `load_state_dict`.

        One operation may take as long as the code between two epochs, which is longer than a step may.
        """
        before = self.place
        self.enter(before if before is Place.EVALUATION else Place.OTHER)  # a chief that writes keeps its role
        with _EachCall(self.note_progress):
            yield
        self.enter(before)

    @property
    def term(self) -> int:
        """The sidecar raises it when this worker stops being the chief."""
        return int(self._words[0])

    def other_rank_evaluates(self) -> bool:
        places = range(1, 1 + _WORDS_OF_RANK * self._ranks, _WORDS_OF_RANK)
        return any(self._words[each] % 256 == Place.EVALUATION for each in places if each != self._own)
