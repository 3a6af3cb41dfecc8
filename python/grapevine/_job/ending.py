"""How a worker ends a job: with the final average and the job's result."""
from __future__ import annotations

import contextlib
import math
import signal
import sys
from collections.abc import Callable
from types import TracebackType
from typing import Any

from .._checks import as_result, check_finish, print_result
from .._compat import undo_patches
from .._data.batches import Batches
from .._sidecar.activity import Place
from .._sidecar.connection import Connection
from .._sidecar.group import Group
from .._sidecar.protocol import Message
from .._types import Error
from .._weights.replica import Replica
from . import launcher
from .recovery import Recovery


def _exit_quietly_on_interrupt(group: Group) -> None:
    """Python would print a traceback. torchrun kills all ranks once one has exited, so they wait for each other."""
    report = sys.excepthook

    def hook(kind: type[BaseException], error: BaseException, frames: TracebackType | None) -> None:
        if isinstance(error, KeyboardInterrupt):
            sys.last_value = None  # which the job would get as the script's error
            signal.signal(signal.SIGTERM, signal.SIG_IGN)
            with contextlib.suppress(Error):  # another rank has caught the interrupt, and has exited since
                group.meet()
            sys.exit(128 + signal.SIGINT)
        report(kind, error, frames)

    sys.excepthook = hook


def _as_json(result: Message) -> Message:
    """JSON has no NaN."""
    return result if math.isfinite(result.get("loss", 0)) else {**result, "loss": None}


class Ending:
    def __init__(self, connection: Connection, replica: Replica, batches: Batches, recovery: Recovery) -> None:
        self._connection, self._group, self._replica, self._batches = connection, connection.group, replica, batches
        self._recovery = recovery
        self.finished = False  # the script trains no more
        self.submitted = False  # it has sent the job's final model
        self._loads: contextlib.ExitStack | None = None  # undoes those that the script has made since an interrupt

    def before_load(self) -> None:
        """The script is about to load weights. A job that resumes this one needs the last ones instead."""
        if self._batches.interrupted and self._loads is None:
            self._loads = contextlib.ExitStack()
            self._loads.enter_context(self._replica.sync.buffer.keep_weights())

    def undo_loads(self) -> None:
        if self._loads is not None:
            self._loads.close()
            self._loads = None

    def final_average(self) -> None:
        """Ends training. Returns on one worker, which then has the average of all models and is the chief."""
        check_finish(self._replica.began, self.finished)
        self.finished = True
        self.undo_loads()
        self._connection.activity.enter(Place.OTHER)
        self._replica.check()
        self._replica.numbers.end()
        self._batches.finish()
        self._group.wait_for("finalize")
        self._replica.sync.buffer.take()
        self._recovery.repair()  # the last update may have been discarded

    def restore_average(self) -> None:
        self._replica.sync.buffer.take(again=True)

    def submit(self, evaluate: Callable[[], Any]) -> None:
        """Sends the model as the job's final one, with its result. Returns once the job has saved it.

        If the job was interrupted, it then raises KeyboardInterrupt.
        """
        try:
            result = as_result(evaluate())
        except Exception:
            self._submit({})  # the model is saved anyway
            raise
        self._submit(result)
        if self._group.ranks.rank == 0:
            print_result(result)
        if self._batches.interrupted:
            _exit_quietly_on_interrupt(self._group)
            raise KeyboardInterrupt("the job was stopped before the end of its training")

    def add_result(self, numbers: dict[str, float]) -> None:
        """After `submit`. It counts only if the job's result has no numbers yet."""
        self._group.send_at_once({"kind": "result", **_as_json(as_result(numbers))})

    def _submit(self, result: Message) -> None:
        self.undo_loads()
        if not self._recovery.has_finite_weights():
            self.restore_average()
            self._connection.warn("EvaluationNotFinite", "the evaluation has left weights that are not finite, so the "
                                  "final model is the one from before it")
        self._replica.sync.write(final=True)
        self.submitted = True
        self._group.send({"kind": "finalized", **_as_json(result)})
        try:
            self._group.wait_for("saved")
        except SystemExit as stop:  # with a status of 0, the job might take the rest of the script for done
            raise SystemExit(stop.code or "grapevine: the job removed this worker before it had finished") from None
        launcher.note_result()
        undo_patches()
