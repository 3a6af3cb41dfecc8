"""Reads the script's loader over a stream without end, and finds a batch by its number."""
from __future__ import annotations

import bisect
import contextlib
import json
import os
import pathlib
import shutil
import tempfile
import weakref
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple

from torch.utils.data import get_worker_info

from .._compat import changed
from .._compat.datasets import has_position, has_shuffle_buffer, is_random_part, with_own_position
from .._compat.wrappers import is_dispatched, unwrap_loader
from .._types import Unsupported
from .randomness import Randomness
from .signals import shield

_MARK_BATCHES = 50  # that each of the loader's processes reads between two marks
_KEPT_MARKS = 12
# With the script's own seed, a stream would generate again what the script has drawn first, such as a validation set.
_SEED_OFFSET = 0x9E3779B9
_END = object()


class Mark(NamedTuple):
    """A batch from which reading can continue, without the earlier ones of its pass."""

    place: int
    states: list[Any]  # of the dataset in each of the loader's processes; none at the beginning of a pass


class _Folder:
    """A temporary one. A forked process of a loader leaves it alone, which `TemporaryDirectory` does not."""

    def __init__(self) -> None:
        self.path = tempfile.mkdtemp(prefix="grapevine-")
        weakref.finalize(self, self._remove, self.path, os.getpid())

    @staticmethod
    def _remove(path: str, owner: int) -> None:
        if os.getpid() == owner:
            shutil.rmtree(path, ignore_errors=True)


class _Positions:
    """Goes into the loader's processes. It starts them at a mark, and writes down the states for later marks."""

    def __init__(self, loader: Any, dataset: Any, states: list[Any], folder: str) -> None:
        self._collate, self._start = loader.collate_fn, loader.worker_init_fn
        self._dataset, self._states, self._folder = dataset, states, folder
        self._process = self._batches = 0

    def start(self, process: int) -> None:
        self._process = process
        if (info := get_worker_info()) is not None:
            self._dataset = info.dataset
            if self._start is not None:
                self._start(process)
        if self._states:
            self._dataset.load_state_dict(self._states[process])

    def collate(self, samples: Any) -> Any:
        self._batches += 1
        if self._batches % _MARK_BATCHES == 0:
            with contextlib.suppress(OSError, TypeError):  # there is no mark then
                text = json.dumps(self._dataset.state_dict())
                pathlib.Path(self._folder, f"{self._batches}-{self._process}").write_text(text)
        return self._collate(samples)


class Reader:
    """Batches are numbered through all passes over the stream. A pass draws the same random numbers in each worker."""

    def __init__(self, loader: Any, batches: Callable[[], Iterator[Any]]) -> None:
        """`batches` begins an iteration of `loader`."""
        self._loader, self._inner, self._batches = loader, unwrap_loader(loader), batches
        self.dataset = self._inner.dataset
        epoch = getattr(self.dataset, "epoch", 0)
        self._first_epoch = epoch if isinstance(epoch, int) else 0
        self.processes = max(1, self._inner.num_workers)
        self.seed, self.offsets = 0, [0, 0, 0]  # see `Randomness`
        self.starts = [0]  # the number of each pass's first batch, as far as it is known
        self.marks: list[Mark] = []  # in order
        self.passes = self.place = 0  # before the next batch
        self._part: Callable[[int], Any] | None = None
        self._source: Iterator[Any] | None = None
        self._randomness: Randomness | None = None
        self._opened_at = Mark(0, [])
        self._folder: _Folder | None = None  # into which the processes of this iteration write their states
        shield(self._inner)

    @property
    def marks_are_exact(self) -> bool:
        return not (has_position(self.dataset) and has_shuffle_buffer(self.dataset))

    def read_parts(self, part: Callable[[int], Any]) -> None:
        """From now on, each pass reads the dataset that `part` returns for its number."""
        self._part, self._source, self._opened_at = part, None, Mark(self.place, [])

    def read(self, most_empty_passes: int = 1) -> Any:
        for _ in range(most_empty_passes + 1):
            if self._source is None or self._randomness is None:
                batch = self._open()
            else:
                with self._randomness:
                    batch = next(self._source, _END)
            if batch is not _END:
                self.place += 1
                self._collect_mark()
                return batch
            self.passes, self._source, self._opened_at = self.passes + 1, None, Mark(self.place, [])
            if self._part is None and self.passes == len(self.starts):
                self.starts.append(self.place)
        raise Unsupported("the training set has no batches")

    def _open(self) -> Any:
        """Returns the first batch. accelerate's loaders only make their iterator for that."""
        inner, dataset = self._inner, self._part(self.passes) if self._part else self.dataset
        changes: dict[str, Any] = {"persistent_workers": False} if self._part else {}  # they would keep their dataset
        self._folder = None
        if has_position(dataset) and not (self._part or inner.persistent_workers or is_dispatched(self._loader)):
            dataset, self._folder = with_own_position(dataset), _Folder()
            positions = _Positions(inner, dataset, self._opened_at.states, self._folder.path)
            changes = {"collate_fn": positions.collate, "worker_init_fn": positions.start}
            if inner.num_workers == 0:
                positions.start(0)
        generators = [inner.generator] if inner.generator is not None else []
        self._randomness = Randomness(self.seed + _SEED_OFFSET + self.passes, generators, self.offsets)
        with changed(inner, dataset=dataset, **changes), self._randomness:
            self._set_epoch(dataset)
            self._source = self._batches()
            return next(self._source, _END)

    def _set_epoch(self, dataset: Any) -> None:
        """Another epoch gives a random part other samples, also held-out ones, so only the script may ask for that."""
        stays = is_random_part(dataset) and dataset.epoch == self._first_epoch
        for each in (self._loader,) if stays else (self._loader, dataset):
            if hasattr(each, "set_epoch"):
                each.set_epoch(self._first_epoch + self.passes)

    def _collect_mark(self) -> None:
        """The processes take turns, so a mark needs all of them to have got equally far."""
        rounds, rest = divmod(self.place - self._opened_at.place, self.processes * _MARK_BATCHES)
        if self._folder is None or rest:
            return
        states = []
        for process in range(self.processes):
            with contextlib.suppress(OSError, ValueError):  # the process has no samples left
                file = pathlib.Path(self._folder.path, f"{rounds * _MARK_BATCHES}-{process}")
                states.append(json.loads(file.read_text()))
                os.remove(file)
        if len(states) == self.processes:
            self.add_marks([Mark(self.place, states)])
        else:
            self._folder = None

    def add_marks(self, marks: Sequence[Mark]) -> None:
        """Keeps the latest ones, and ever fewer of the earlier ones."""
        self.marks = sorted({each.place: each for each in (*marks, *self.marks)}.values())
        while len(self.marks) > _KEPT_MARKS:
            places = [each.place for each in self.marks]
            del self.marks[min(range(1, len(places) - 1),
                               key=lambda at: (places[at + 1] - places[at - 1]) / (places[-1] - places[at]))]

    def pass_start(self, place: int) -> Mark:
        """The beginning of this batch's pass, or of the last pass that is known."""
        return Mark(self.starts[bisect.bisect_right(self.starts, place) - 1], [])

    def last_mark(self, place: int) -> Mark:
        """The nearest one that is not after this batch."""
        start = self.pass_start(place)
        return max((each for each in self.marks if start.place < each.place <= place), default=start)

    def move_to(self, mark: Mark) -> None:
        self.passes = bisect.bisect_right(self.starts, mark.place) - 1
        self.place, self._opened_at, self._source = mark.place, mark, None
