"""Gives this worker its batches of a stream. A stream is a DataLoader over an iterable dataset."""
from __future__ import annotations

import json
import time
from collections.abc import Callable, Iterator
from typing import Any

from .._compat.datasets import shard_count
from .._sidecar.activity import Place
from .._sidecar.connection import Connection
from .randomness import script_seeds
from .reader import Mark, Reader

# Skipping is slow once it has taken this long, plus this share of the time since the worker's first batch.
_SLOW_SECONDS, _SLOW_SHARE = 60.0, 0.1
_POLL_SECONDS = 1.0  # between two messages to the sidecar while the worker skips
_MOST_READ_AGAIN = 2000  # batches that are read to reach one exactly, if there is a way that is not exact
_MOST_PLACES = 40_000  # characters of all ranks' places in a state
_OWN_SHARDS = "grapevine.share(..., own_shards=True) or --set script.ownShards=true"


class Stream:
    """All workers read the stream as the script gave it, and each skips to the batches that the job assigns to it.

    So no batch comes twice in a pass, whichever workers there are. With `own_shards`, each reads a part instead.
    """

    def __init__(self, connection: Connection, loader: Any, batches: Callable[[], Iterator[Any]], batch_size: int,
                 is_over: Callable[[], bool]) -> None:
        """`batches` begins an iteration of `loader`. `is_over` asks whether the job has ended."""
        self._connection, self._group, self._is_over = connection, connection.group, is_over
        self._reader = Reader(loader, batches)
        # Workers have the same batches under the same numbers if these are equal.
        self._layout = {"num_workers": self._reader.processes, "batch_size": batch_size,
                        "ranks": self._group.ranks.size}
        self.parts = 0  # of which each worker reads one at a time; 0: it skips
        self.can_go_back = True  # unlike a generator
        self._began: float | None = None
        self._skipped_seconds = 0.0

    def begin(self, own_shards: bool) -> None:
        """Call it before the random generators are seeded for this worker."""
        reader, connection, seeds = self._reader, self._connection, script_seeds()
        of_leader = self._group.agree(seeds)
        reader.seed = of_leader[0]
        reader.offsets = [0 if own == other else self._group.ranks.rank
                          for own, other in zip(seeds, of_leader, strict=True)]
        if not own_shards or connection.replicas <= 1:
            return
        if not self._group.meet(shard_count(reader.dataset) >= connection.replicas * reader.processes):
            connection.warn("StreamNotDivided", "the workers skip each other's batches instead of reading their own "
                            f"shards: that needs {connection.replicas * reader.processes} shards for each rank, and a "
                            "dataset without skip(), take(), repeat() and interleave_datasets()")
            return
        self._read_parts(connection.replicas)

    def _read_parts(self, parts: int) -> None:
        reader, first = self._reader, self._connection.member - 1
        self.parts = parts
        reader.read_parts(lambda passes: reader.dataset.shard(num_shards=parts, index=(first + passes) % parts))

    def continue_from(self, other: Stream) -> None:
        """For a loader that replaces another one. Its dataset may be another one too, so the marks are not taken."""
        own, earlier = self._reader, other._reader  # noqa: SLF001
        own.seed, own.offsets, own.starts = earlier.seed, earlier.offsets, earlier.starts
        if other.parts:
            own.passes = earlier.passes + 1
            self._read_parts(other.parts)

    def read(self) -> Any:
        return self._reader.read(max(1, self.parts))

    def close(self) -> None:
        """Drops the loader's iterator. The next `seek` reads the pass again up to its batch."""
        self._reader.move_to(self._reader.pass_start(self._reader.place))

    @property
    def length(self) -> int | None:
        """The batches of one pass, once they are known."""
        starts = self._reader.starts
        return starts[1] if len(starts) > 1 else None

    def seek(self, place: int | None) -> None:
        """Makes this batch the next one, or warns. None: the coordinator has assigned none."""
        if self._began is None:
            self._began = time.monotonic()
        if self.parts:
            return
        if place is None:
            self._warn_of_repeats("the coordinator is unreachable, so workers do not skip each other's batches")
        elif not self._group.meet(place == self._reader.place) and self._approach(place):
            self._skip_to(place, self._began)

    def _approach(self, place: int) -> bool:
        """Moves near to this batch without reading, but not past it. False if going back to it would take too long."""
        reader = self._reader
        passed, start, mark = place < reader.place, reader.pass_start(place), reader.last_mark(place)
        exact = mark if reader.marks_are_exact else start
        nearest = exact.place if passed else max(exact.place, reader.place)
        jumps = mark.place - nearest > _MOST_READ_AGAIN
        if not self._group.meet(not passed or self.can_go_back and (jumps or place - nearest <= _MOST_READ_AGAIN)):
            self._warn_of_repeats("a worker took over batches that it had passed, and trains on later ones")
            return False
        if not self._group.meet(not jumps):
            self._warn_of_repeats("a worker continues from the state of the dataset, which lacks the samples of its "
                                  "shuffle buffer, and so has another order than the other workers until the pass ends")
        if jumps or nearest != reader.place:
            reader.move_to(mark if jumps else exact)
        return True

    def _skip_to(self, place: int, worker_began: float) -> None:
        """The ranks may have to read different numbers of batches."""
        reader, began, seconds, polled = self._reader, time.monotonic(), 0.0, 0.0
        while not self._group.meet(reader.place == place):
            if reader.place < place:
                reader.read()
            self._connection.activity.enter(Place.LOADER)
            seconds = self._group.agree(time.monotonic() - began)
            if seconds >= polled + _POLL_SECONDS:
                polled = seconds
                if self._is_over():
                    break
            if self._skipped_seconds + seconds > _SLOW_SECONDS + _SLOW_SHARE * (began + seconds - worker_began):
                self._connection.warn("StreamSlow", "a worker spends much time skipping other workers' batches of the "
                                      f"stream; to let each read only its own shards, use {_OWN_SHARDS}")
        self._skipped_seconds += seconds

    def _warn_of_repeats(self, cause: str) -> None:
        self._connection.warn("StreamRepeats", f"samples of the stream may be repeated or left out: {cause}")

    def state_dict(self) -> dict[str, Any]:
        """With it, a new worker need not read what the job has finished."""
        reader, room = self._reader, _MOST_PLACES // self._group.ranks.size
        starts, marks = reader.starts[:room // 20], list(reader.marks)
        while marks and (marks[-1].place > reader.starts[len(starts) - 1] and len(starts) < len(reader.starts)
                         or len(json.dumps([starts, marks])) > room):
            del marks[0]
        return {"layout": self._layout, "seed": reader.seed, "passes": reader.passes,
                "places": self._group.gather(json.dumps([starts, marks]))}

    def load_state_dict(self, state: dict[str, Any] | None, earlier: dict[str, Any] | None) -> None:
        """`state` is None for a checkpoint of a release up to 0.4. One of 0.4 has `earlier` instead."""
        reader = self._reader
        if state is None:
            if not self.parts and (earlier is None or earlier["layout"]["parts"] > 1):
                self._warn_of_repeats("an earlier release of grapevine has read it in another order")
            return
        reader.seed = state["seed"]
        if self.parts:  # the donor's pass may have begun with this worker's part, and its order
            reader.passes = max(reader.passes, state["passes"] + (state["passes"] > 0))
        elif different := [name for name, own in self._layout.items() if state["layout"][name] != own]:
            self._warn_of_repeats(f"a worker has {different[0]}={self._layout[different[0]]}, but the job had "
                                  f"{state['layout'][different[0]]}")
        else:
            starts, marks = json.loads(state["places"][self._group.ranks.rank])
            reader.starts = max(reader.starts, starts, key=len)
            reader.add_marks([Mark(*each) for each in marks])
