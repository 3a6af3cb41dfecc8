"""Runs the package's work on a model in the CUDA streams in which the script makes its steps."""
from __future__ import annotations

import contextlib
from collections.abc import Callable

import torch

from .._optimizers.hooks import is_capturing
from .._sidecar.connection import Uninterrupted


class OnTrainingStreams(Uninterrupted):
    """Within this context, the current stream of each GPU is that of the last step.

    A script may call the package under another one, as a prefetcher does when it takes a batch. That stream or the
    default one may also run the forward pass. So the work follows theirs, and they wait for it if it has used the
    weights. Otherwise they do not, and a prefetcher's copy still overlaps the step.
    """

    def __init__(self, gpus: list[torch.device], uses: Callable[[], int]) -> None:
        """`uses`: see `SharedBuffer.uses`."""
        super().__init__()
        self._streams = {each: torch.cuda.current_stream(each) for each in gpus}
        self._uses = uses
        self._at_exit = contextlib.ExitStack()

    def note_step(self) -> None:
        """It was enqueued in the current streams. Another optimiser may still be at work in the earlier ones."""
        for gpu, earlier in self._streams.items():
            if (current := torch.cuda.current_stream(gpu)) != earlier:
                current.wait_stream(earlier)
                self._streams[gpu] = current

    def __enter__(self) -> None:
        super().__enter__()
        if self._depth > 1:
            return
        for gpu, training in self._streams.items():
            # A stream that is being captured must not wait for any other.
            if (current := torch.cuda.current_stream(gpu)) != training and not is_capturing():
                for other in {current, torch.cuda.default_stream(gpu)} - {training}:
                    training.wait_stream(other)
                    self._at_exit.callback(self._wait_if_used, other, training, self._uses())
                self._at_exit.enter_context(torch.cuda.stream(training))

    def __exit__(self, error: object, *_: object) -> None:
        if self._depth == 1:
            self._at_exit.close()
        super().__exit__(error)

    def _wait_if_used(self, other: torch.cuda.Stream, training: torch.cuda.Stream, uses: int) -> None:
        if self._uses() != uses:
            other.wait_stream(training)
