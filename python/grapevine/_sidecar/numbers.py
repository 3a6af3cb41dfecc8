"""Takes the numbers that a script logs to the sidecar, without waiting for a GPU."""
from __future__ import annotations

import math
import time
from collections import defaultdict, deque
from collections.abc import Callable, Mapping
from typing import Any

import torch

from .._compat import shards
from .connection import Connection
from .protocol import Message

_MOST_KEPT = 1000  # numbers, and characters of their name; they fit into one message
_SECONDS = 1.0  # for which numbers are kept at most, while the script takes batches
_Number = tuple[str, int, Any]  # the name, the step and the value


class Numbers:
    """Only rank 0 keeps them.

    Those on a GPU are copied to the host together. A copy for each could hold up the training stream behind that of the
    weights.
    """

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self.step: Callable[[], int] = int  # the job's
        self._on_gpu: list[_Number] = []
        self._copying: deque[tuple[list[_Number], torch.Tensor, torch.cuda.Event]] = deque()
        self._on_host: list[_Number] = []
        self._sent_at = -math.inf
        self._loss: float | None = None  # the last finite one that was sent, until it is reported
        self._may_send = self._has_ended = False

    def add(self, numbers: Mapping[str, Any], step: int | None = None) -> None:
        if self._connection.group.ranks.rank > 0:
            return
        step = max(self.step() if step is None else step, 0)
        for name, value in numbers.items():
            self._keep(name, step, value)
        if self._has_ended:
            self.end()
        elif len(self._on_gpu) + len(self._on_host) >= _MOST_KEPT and self._may_send:
            self.take()
            self._send()

    def _keep(self, name: str, step: int, value: Any) -> None:
        try:
            if not isinstance(value, torch.Tensor):
                self._on_host.append((name, step, float(value)))
            elif not (value := shards.local(value)).is_cuda:
                self._on_host.append((name, step, float(value.item())))
            else:  # a CUDA graph may reuse its memory
                self._on_gpu.append((name, step, value.reshape(()).to(torch.float32, copy=True)))
        except (TypeError, ValueError, OverflowError, RuntimeError):
            self._connection.log_once(f"what is logged as {name} is left out, since it is not a single number")

    def take(self) -> None:
        """Begins to copy those on a GPU."""
        kept, self._on_gpu = self._on_gpu, []
        by_device = defaultdict(list)
        for number in kept:
            by_device[number[2].device].append(number)
        for device, numbers in by_device.items():
            values = torch.stack([value for _, _, value in numbers]).to("cpu", non_blocking=True)
            self._copying.append((numbers, values, torch.cuda.current_stream(device).record_event()))

    def _send(self) -> None:
        """Those that are on the host."""
        if not self._may_send:
            return
        while self._copying and self._copying[0][2].query():
            numbers, values, _ = self._copying.popleft()
            self._on_host += [(*number[:2], value) for number, value in zip(numbers, values.tolist(), strict=True)]
        kept, self._on_host, self._sent_at = self._on_host, [], time.monotonic()
        by_name = defaultdict(list)
        for name, step, value in kept:
            by_name[name].append((step, value if math.isfinite(value) else None))  # JSON has no NaN
        for name, points in by_name.items():
            name = name[:_MOST_KEPT].encode(errors="replace").decode()
            for first in range(0, len(points), _MOST_KEPT):
                self._connection.group.send_at_once({"kind": "numbers", "name": name,
                                                     "points": points[first:first + _MOST_KEPT]})
        self._loss = next((value for _, value in reversed(by_name["loss"]) if value is not None), self._loss)

    def end(self) -> None:
        """The script takes no more batches. From now on each number is sent at once, which waits for a GPU."""
        self._has_ended = True
        self.take()
        for _, _, copied in self._copying:
            copied.synchronize()
        self._send()

    def report(self) -> Message:
        """Sends those that are due, and returns fields for the message that follows."""
        self._may_send = True
        if (self._on_gpu or self._copying or self._on_host) and time.monotonic() - self._sent_at >= _SECONDS:
            self.take()
            self._send()
        unsent = (self._on_host, self._on_gpu, *(numbers for numbers, _, _ in self._copying))
        report: Message = {"logged_before": min([self.step(), *(each[0][1] for each in unsent if each)])}
        if self._loss is not None:
            report["loss"], self._loss = self._loss, None
        return report
