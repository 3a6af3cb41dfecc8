"""How a worker ends: with the final average and the job's result, or by leaving early."""

import contextlib
import math
import os
import signal
import threading
import time
from collections.abc import Callable
from typing import Any

from .._checks import as_result, check_finish, print_result
from .._compat import undo_patches
from .._data.batches import Batches
from .._sidecar.activity import Place
from .._sidecar.connection import Connection
from .._sidecar.protocol import Message
from .._weights.replica import Replica
from . import launcher
from .recovery import Recovery
from .saves import SaveCheck


def _whole_job_stops() -> bool:
    """True if `grapevine run` has got SIGTERM too, which may reach it a moment later.

    It then stops the job, and needs this worker for the final checkpoint. See also worker/assembly/work.cc.
    """
    deadline = time.monotonic() + (2.0 if "SLURM_JOB_ID" in os.environ else 0.1)
    with contextlib.suppress(KeyError, OSError):
        while not (stops := os.path.getsize(os.environ["GRAPEVINE_STOP_FILE"]) > 0) and time.monotonic() < deadline:
            time.sleep(0.01)
        return stops
    return False


class Ending:
    def __init__(self, connection: Connection, replica: Replica, batches: Batches, recovery: Recovery,
                 saves: SaveCheck) -> None:
        self._connection, self._group, self._replica, self._batches = connection, connection.group, replica, batches
        self._recovery = recovery
        self._saves = saves
        self._finished = self._submitted = self._exiting = False
        self._handles_sigterm = (threading.current_thread() is threading.main_thread()
                                 and signal.getsignal(signal.SIGTERM) == signal.SIG_DFL)
        self.handle_sigterm()
        connection.on("end", lambda _: connection.uninterrupted.call_when_safe(self._exit))

    def final_average(self) -> None:
        """Ends training. Returns on one worker, which then has the average of all models and is the chief."""
        check_finish(self._replica.began, self._finished)
        self._finished = True
        self._connection.activity.enter(Place.OTHER)
        self._replica.check_at_end()
        self._saves.check_last()
        self._batches.finish()
        self._group.wait_for("finalize")
        self._replica.sync.buffer.take()
        self._recovery.repair()  # the last update may have been discarded

    def restore_average(self) -> None:
        self._replica.sync.buffer.take(again=True)

    def submit(self, evaluate: Callable[[], Any]) -> None:
        """Sends the model as the job's final one, with its result. Returns once the job has saved it."""
        try:
            result = as_result(evaluate())
        except Exception:
            self._submit({})  # the model is saved anyway
            raise
        self._submit(result)
        if self._group.ranks.rank == 0:
            print_result(result)

    def _submit(self, result: Message) -> None:
        if not self._recovery.has_finite_weights():
            self.restore_average()
            self._connection.warn("EvaluationNotFinite", "the evaluation has left weights that are not finite, so the "
                                  "final model is the one from before it")
        self._replica.sync.write(final=True)
        self._submitted = True
        if not math.isfinite(result.get("loss", 0)):
            result = {**result, "loss": None}  # JSON has no NaN
        self._group.send({"kind": "finalized", **result})
        try:
            self._group.wait_for("saved")
        except SystemExit as stop:  # with a status of 0, the job might take the rest of the script for done
            raise SystemExit(stop.code or "grapevine: the job removed this worker before it had finished") from None
        launcher.note_result()
        undo_patches()

    def leave(self) -> None:
        """Passes the last steps to the sidecar, which exchanges them with another worker before it exits."""
        if self._replica.began and not self._finished:
            with self._connection.uninterrupted:
                self._replica.sync.flush()
        self._group.send_at_once({"kind": "leave", "done": self._batches.done})

    def handle_sigterm(self) -> None:
        """Makes SIGTERM leave the job and exit, unless the script had a handler of its own."""
        if self._handles_sigterm:
            signal.signal(signal.SIGTERM, self._on_sigterm)

    def _on_sigterm(self, *_: object) -> None:
        if _whole_job_stops():
            return
        if self._submitted:  # the code after finish() has not completed, so another worker has to run it
            self._group.send_at_once({"kind": "raised", "error": "it got SIGTERM"})  # a wrapper may hide the status
            raise SystemExit(128 + signal.SIGTERM)
        if self._group.ranks.size > 1 and self._replica.began:
            self._group.ask_to_end()  # all ranks exit at the same point
        else:
            self._connection.uninterrupted.call_when_safe(self._exit)

    def _exit(self) -> None:
        if not self._exiting:
            self._exiting = True
            self.leave()
            raise SystemExit(0)
