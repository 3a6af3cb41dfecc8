"""Times the script's steps, and keeps the host from running far ahead of its GPUs."""
from __future__ import annotations

import contextlib
import time
from collections import deque
from collections.abc import Iterator, Sequence

import torch

from .._optimizers.hooks import is_capturing

_TIMED_STEPS = 16


class _Moment:
    """The end of the work that the current stream of each GPU has now. Without GPUs, the host's present time."""

    def __init__(self, gpus: Sequence[torch.device]) -> None:
        self._time = time.perf_counter()
        self._events = [torch.cuda.Event(enable_timing=True, blocking=True) for _ in gpus]  # `wait` does not spin
        for event, gpu in zip(self._events, gpus, strict=True):
            event.record(torch.cuda.current_stream(gpu))

    def has_passed(self) -> bool:
        return all(event.query() for event in self._events)

    def wait(self) -> None:
        for event in self._events:
            event.synchronize()

    def seconds_since(self, earlier: _Moment) -> float:
        """Both must have passed. The slowest GPU counts."""
        seconds = [began.elapsed_time(ended) / 1000 for began, ended in zip(earlier._events, self._events, strict=True)]
        return max(seconds, default=self._time - earlier._time)


class StepTimer:
    """A step lasts from the end of one pause to the beginning of the next, as the model's devices see it.

    The host's clock would show only how long it takes to launch a GPU's work. Nothing is recorded or waited for during
    the capture of a CUDA graph, which CUDA forbids.
    """

    def __init__(self, gpus: Sequence[torch.device] = ()) -> None:
        self._gpus = gpus
        self._is_paused = False
        self._stepped: _Moment | None = None  # the end of the pause after the last step
        self._resumed: _Moment | None = None  # the end of the last pause since the first step
        self._unread: deque[tuple[_Moment, _Moment, int]] = deque()  # the time between two pauses, and its steps
        self._unfinished = 0.0  # seconds that have been read of a step with a pause in it
        self._times: deque[float] = deque(maxlen=_TIMED_STEPS)

    @property
    def seconds(self) -> float:
        """The mean of recent steps except the longest, which may include an evaluation. 0 until the second has run."""
        times = self._times
        return (sum(times) - max(times)) / (len(times) - 1) if len(times) > 1 else sum(times)

    @contextlib.contextmanager
    def pause(self, steps: int = 0) -> Iterator[None]:
        """The work within does not count. `steps`: those that have ended since the last pause. It may be nested."""
        if self._is_paused or self._is_capturing() or not (steps or self._resumed):
            yield
            return
        if self._resumed is not None:
            self._unread.append((self._resumed, _Moment(self._gpus), steps))
            self._read()
        self._is_paused = True
        try:
            yield
        finally:
            self._is_paused = False
        self._resumed = _Moment(self._gpus)
        if steps:
            self._stepped = self._resumed

    def wait_for_previous_step(self) -> None:
        """Call it when the forward and backward passes of a step are launched, so that the GPUs stay busy.

        CUDA itself stops a host only at about 1,000 pending launches. Weights that the host hands over would leave
        that much later, and no other hand-over could begin until then.
        """
        if self._stepped is not None and not self._is_capturing():
            self._stepped.wait()

    def _is_capturing(self) -> bool:
        return bool(self._gpus) and is_capturing()

    def _read(self) -> None:
        while self._unread and all([moment.has_passed() for moment in self._unread[0][:2]]):
            began, ended, steps = self._unread.popleft()
            self._unfinished += ended.seconds_since(began)
            if steps:
                self._times.append(self._unfinished / steps)
                self._unfinished = 0.0
