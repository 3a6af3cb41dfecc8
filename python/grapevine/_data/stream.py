"""Reads the batches of a stream that are assigned to this worker. A stream is a DataLoader over an iterable dataset."""

import bisect
import time
import warnings
from collections.abc import Callable, Iterator
from typing import Any

from .._compat import patch
from .._compat.datasets import shard_count
from .._compat.wrappers import unwrap_loader
from .._sidecar.connection import Connection
from .._types import Unsupported
from .signals import shield

# Skipping is slow once it has taken this long, plus this share of the time since the worker's first batch.
_SLOW_SECONDS, _SLOW_SHARE = 60.0, 0.1
_MOST_SECONDS = 600.0  # of skipping to one batch
_POLL_SECONDS = 1.0  # between two messages to the sidecar while the worker skips


def _spread(number: int, count: int) -> int:
    """0, 1/2, 1/4, 3/4, 1/8, ... of `count`: far from each other, however many numbers are in use."""
    digits = (count - 1).bit_length()
    places = (int(f"{each:0{digits}b}"[::-1], 2) * count >> digits for each in range(2**digits))
    return list(dict.fromkeys(places))[number % count]


class _Reader:
    """Reads a stream part by part, without end. A part has at least one shard for each of the loader's processes.

    Parts and batches are numbered through all passes over the stream.
    """

    def __init__(self, loader: Any, batches: Callable[[], Iterator[Any]]) -> None:
        self._loader, self._inner, self._batches = loader, unwrap_loader(loader), batches
        self._dataset = self._inner.dataset
        epoch = getattr(self._dataset, "epoch", 0)
        self._first_epoch = epoch if isinstance(epoch, int) else 0
        self.parts = max(1, shard_count(self._dataset) // max(1, self._inner.num_workers))  # in one pass
        self.starts = [0]  # the number of each part's first batch, as far as it is known
        self.part = self.place = 0  # of the next batch
        self.rotation: int | None = None  # added to the parts' numbers if this worker reads shards of its own
        self._source: Iterator[Any] | None = None
        self._seconds, self._read = 0.0, 0
        shield(self._inner)
        if self.parts > 1:
            patch(self._inner, "persistent_workers", False)  # they would keep the first part

    def read(self) -> Any:
        began = time.monotonic()
        for _ in range(self.parts + 1):
            if self._source is None:
                self._source = self._open()
            for batch in self._source:
                self._seconds += time.monotonic() - began
                self._read += 1
                self.place += 1
                return batch
            self.part, self._source = self.part + 1, None
            if self.rotation is None and self.part == len(self.starts):
                self.starts.append(self.place)
        raise Unsupported("the training set has no batches")

    def _open(self) -> Iterator[Any]:
        if self.parts > 1:
            index = (self.part + (self.rotation or 0)) % self.parts
            patch(self._inner, "dataset", self._dataset.shard(num_shards=self.parts, index=index))
        for each in (self._loader, self._inner.dataset):  # accelerate's loader would count each part as an epoch
            if hasattr(each, "set_epoch"):
                each.set_epoch(self._first_epoch + self.part // self.parts)
        return self._batches()

    def _part_of(self, place: int) -> int:
        return bisect.bisect_right(self.starts, place) - 1

    def approach(self, place: int) -> None:
        """Moves as near to this batch as is possible without reading, but not past it."""
        if (part := self._part_of(place)) > self.part or place < self.place:
            self.part, self.place, self._source = part, self.starts[part], None

    def seconds_back_to(self, place: int) -> float:
        """An estimate for a batch that has been passed: its part must be read again."""
        return (place - self.starts[self._part_of(place)]) * self._seconds / max(1, self._read)

    def part_after(self, place: int) -> int:
        """The first part that begins after this batch. Parts of unknown length are taken to have the mean one."""
        known, end = len(self.starts) - 1, self.starts[-1]
        return 1 + (place * known // end if place > end > 0 else self._part_of(place))

    def rotate(self, rotation: int, part: int) -> None:
        self.rotation, self.part, self._source = rotation, part, None


class Stream:
    """All workers number the stream's batches alike, and each skips to those that the job assigns to it.

    So no batch comes twice in a pass, whichever workers there are. But each worker reads the whole stream. If that is
    slow, it reads shards of its own instead, which it chooses by its id. Other workers may reach the same shards.
    """

    def __init__(self, connection: Connection, loader: Any, batches: Callable[[], Iterator[Any]], batch_size: int,
                 is_over: Callable[[], bool]) -> None:
        """`batches` begins an iteration of `loader`. `is_over` asks whether the job has ended."""
        self._connection, self._group, self._is_over = connection, connection.group, is_over
        self._reader = _Reader(loader, batches)
        # Workers have the same batches under the same numbers if these are equal.
        self._layout = {"parts": self._reader.parts, "num_workers": max(1, unwrap_loader(loader).num_workers),
                        "batch_size": batch_size, "ranks": self._group.ranks.size}
        self._behind = 0  # batches that this worker has given up skipping
        self._began: float | None = None
        self._skipped_seconds = 0.0
        self._warned: set[str] = set()

    def read(self) -> Any:
        return self._reader.read()

    @property
    def length(self) -> int | None:
        """The batches of one pass, once they are known. An estimate if this worker reads shards of its own."""
        reader = self._reader
        known = min(len(reader.starts) - 1, reader.parts)
        if known == reader.parts or (known and reader.rotation is not None):
            return reader.starts[known] * reader.parts // known
        return None

    def seek(self, place: int | None) -> None:
        """Makes this batch the next one, or warns. None: the coordinator has assigned none."""
        reader = self._reader
        if self._began is None:
            self._began = time.monotonic()
        if reader.rotation is not None:
            return
        if place is None:
            self._warn("the coordinator is unreachable, so workers may train on the same batches of the stream until "
                       "it is back")
            return
        place = max(0, place - self._behind)
        if place < reader.place and not self._group.meet(reader.seconds_back_to(place) <= _SLOW_SECONDS):
            self._warn("this worker took over batches that it had already passed in the stream, and going back would "
                       "take too long; it trains on later ones instead, which may be repeated")
        elif place != reader.place:
            self._skip_to(place, self._began)

    def _skip_to(self, place: int, worker_began: float) -> None:
        """The ranks may have streams with parts of different lengths. The leader's clock decides for all of them."""
        reader, began, seconds, polled = self._reader, time.monotonic(), 0.0, 0.0
        reader.approach(place)
        while not self._group.meet(reader.place == place):
            if reader.place < place:
                reader.read()
            now = time.monotonic()
            seconds, allowed = self._group.agree(
                [now - began, _SLOW_SECONDS + _SLOW_SHARE * (now - worker_began) - self._skipped_seconds])
            if seconds >= polled + _POLL_SECONDS:
                polled = seconds
                if self._is_over():
                    break
            if seconds > allowed:
                if self._use_own_shards(self._group.agree(reader.part_after(place)),
                                        "skipping other workers' batches takes too long"):
                    break
                self._warn("this worker spends much time skipping other workers' batches of the stream; to avoid that, "
                           "give the dataset at least num_workers shards for each worker, and do not use its skip(), "
                           "take() or repeat()")
            if seconds > _MOST_SECONDS:
                self._warn(f"this worker has not reached the job's place in the stream after {_MOST_SECONDS:.0f} s; "
                           "it continues from an earlier place, so samples will be repeated")
                self._behind += place - reader.place
                break
        self._skipped_seconds += seconds

    def _use_own_shards(self, part: int, cause: str) -> bool:
        """Returns False if there are too few."""
        reader = self._reader
        if reader.parts < max(2, self._connection.workers):
            return False
        reader.rotate(_spread(self._connection.member - 1, reader.parts), part)
        self._warn(f"this worker reads its own shards of the stream from now on, because {cause}; some samples may be "
                   "repeated and others left out")
        return True

    def _warn(self, message: str) -> None:
        if message not in self._warned and self._group.ranks.rank == 0:
            self._warned.add(message)
            warnings.warn(message, stacklevel=2)

    def state_dict(self) -> dict[str, Any]:
        """With it, a new worker need not read the parts that the job has finished."""
        reader = self._reader
        digest = hash(tuple(reader.starts))
        same_on_all_ranks = self._group.meet(self._group.agree(digest) == digest)
        return {"layout": self._layout, "starts": list(reader.starts) if same_on_all_ranks else [0],
                "part": reader.part, "own_shards": reader.rotation is not None}

    def load_state_dict(self, state: dict[str, Any] | None) -> None:
        """None: that of a worker or a checkpoint of release 0.3."""
        reader = self._reader
        if reader.rotation is not None:
            return
        if state is None:
            self._warn("an earlier release of grapevine has read the stream in another order, so some samples may be "
                       "repeated")
            return
        layout = state["layout"]
        different = [name for name in ("num_workers", "batch_size", "ranks", "parts")
                     if layout[name] != self._layout[name]]
        if not different and not state["own_shards"]:
            reader.starts = max(reader.starts, state["starts"], key=len)
            return
        cause = "other workers of the job have done so"
        if different:
            cause = f"it has {different[0]}={self._layout[different[0]]}, but the job had {layout[different[0]]}"
        if not self._use_own_shards(-(-(state["part"] + 1) * reader.parts // layout["parts"]), cause):
            self._warn("this worker reads the stream in another order than other workers of the job, and there are too "
                       "few shards for each to have its own; some samples may be repeated")
