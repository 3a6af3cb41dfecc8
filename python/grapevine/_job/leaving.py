"""How a worker leaves a job that goes on: by SIGTERM, by leave(), or because its script ends."""
from __future__ import annotations

import atexit
import contextlib
import os
import signal
import threading
import time
from typing import Any, NoReturn

from .._compat import shards
from .._data.batches import Batches
from .._sidecar.activity import Place
from .._sidecar.connection import Connection
from .._sidecar.process import last_error
from .._weights.replica import Replica
from .._weights.tensors import model_tensors
from .ending import Ending
from .recovery import Recovery

_STEP_SECONDS = 5.0  # after SIGTERM, for the current step or evaluation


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


class Leaving:
    """It may have the last copy of the model. So it stays, and supplies its state, until the job releases it."""

    def __init__(self, connection: Connection, replica: Replica, batches: Batches, recovery: Recovery,
                 ending: Ending) -> None:
        self._connection, self._group, self._replica, self._batches = connection, connection.group, replica, batches
        self._recovery, self._ending, self._process = recovery, ending, os.getpid()
        self._left = self._exiting = False
        self._deadline: threading.Timer | None = None  # after SIGTERM, for the current step
        self._is_late = False
        self._got_sigterm = False  # and a handler of the script has taken it
        self._wrapped: object = None  # this object's wrapper of that handler
        batches.before_early_stop = self._leave_if_signalled
        self._handles_sigterm = (threading.current_thread() is threading.main_thread()
                                 and signal.getsignal(signal.SIGTERM) == signal.SIG_DFL)
        self.handle_sigterm()
        connection.on("end", lambda _: self._exit_when_safe())
        atexit.register(self._at_exit)

    @property
    def _can_save(self) -> bool:
        return self._replica.began and not self._ending.submitted and not self._group.is_stopped

    def leave(self) -> None:
        """Passes the last steps to the sidecar, which exchanges them with another worker before it exits."""
        if self._left:
            return
        self._left = True
        if self._replica.began and not self._ending.finished:
            with self._connection.uninterrupted:
                self._replica.sync.flush()
        self._replica.numbers.end()
        self._group.send_at_once({"kind": "leave", **self._done(), "can_save": self._can_save,
                                  "runs_on": not self._exiting})
        if self._can_save:
            self._recovery.before_state = self._add_last_exchange
            self._supply_state()

    def _at_exit(self) -> None:
        """After an exception or an interrupted step, or if the script has not called finish()."""
        if os.getpid() != self._process or self._left or not self._can_save:
            return
        if self._exiting:
            return self.leave()
        self._left = self._exiting = True
        if self._group.gather_at_exit(any(shards.is_sharded(each) for _, each in model_tensors(self._replica.models))):
            with contextlib.suppress(RuntimeError):  # from a broken GPU
                self._replica.numbers.end()
            self._group.send_at_once({"kind": "ending", **self._done(), "error": last_error()})
            self._supply_state()

    def _add_last_exchange(self) -> None:
        """The other worker may have left too, so that this is the only copy of its last steps."""
        self._recovery.before_state = lambda: None
        if self._connection.had_peers and not self._ending.finished:
            with contextlib.suppress(SystemExit):  # the job has released this worker meanwhile
                self._replica.sync.fetch()

    def _done(self) -> dict[str, int]:
        return {"done": self._batches.done, "untrained": 0 if self._ending.finished else self._batches.untrained}

    def _supply_state(self) -> None:
        with contextlib.suppress(ValueError):  # only the main thread can do that
            signal.signal(signal.SIGCHLD, signal.SIG_DFL)  # PyTorch's handler raises if a loader's process is killed
        try:
            self._recovery.note_over()
            self._group.wait_until_stopped()
        except Exception as error:  # as from a broken GPU; it must not hide why the script ends
            self._connection.log_once(f"this worker cannot supply a last checkpoint: {error}")

    def handle_sigterm(self) -> None:
        """Makes SIGTERM leave the job and exit, unless the script had a handler of its own."""
        if self._handles_sigterm:
            signal.signal(signal.SIGTERM, self._on_sigterm)

    def _on_sigterm(self, *_: object) -> None:
        if self._exiting or self._deadline and not self._is_late:
            return
        if self._can_save:
            self._group.send_at_once({"kind": "signalled"})
        if not self._is_late and _whole_job_stops():
            return
        if self._ending.submitted:  # the code after finish() has not completed, so another worker has to run it
            self._group.send_at_once({"kind": "raised", "error": "it got SIGTERM"})  # a wrapper may hide the status
            raise SystemExit(128 + signal.SIGTERM)
        if self._group.ranks.size > 1 and self._replica.began:
            self._group.ask_to_end()  # all ranks exit at the same point
        elif self._is_in_step() and not self._is_late:
            self._deadline = threading.Timer(_STEP_SECONDS, self._interrupt_step)
            self._deadline.daemon = True
            self._deadline.start()
        else:
            self._exit_when_safe()

    def end_iteration(self) -> None:
        """The script comes for its next batch."""
        if self._deadline:
            self._exit_when_safe()
        self._watch_own_handler()

    def _watch_own_handler(self) -> None:
        """A script or a framework may install one at any time."""
        def on_sigterm(*arguments: Any) -> None:
            self._got_sigterm = True
            own(*arguments)

        own: Any = signal.getsignal(signal.SIGTERM)
        if callable(own) and own not in (self._wrapped, self._on_sigterm):
            self._wrapped = on_sigterm
            with contextlib.suppress(ValueError):  # only the main thread can do that
                signal.signal(signal.SIGTERM, on_sigterm)

    def _leave_if_signalled(self) -> None:
        """A script that leaves its loop after SIGTERM has been preempted, and does not mean to end the job."""
        if not self._group.meet(not self._got_sigterm):
            self.leave_and_exit()

    def leave_before_exit(self) -> int:
        """Returns the status with which the script is to exit."""
        self._exiting = True
        self.leave()
        return 128 + signal.SIGTERM

    def leave_and_exit(self) -> NoReturn:
        raise SystemExit(self.leave_before_exit())

    def _is_in_step(self) -> bool:
        """Or in an evaluation. The script's state may be half updated then."""
        return self._connection.activity.place in (Place.STEP, Place.EVALUATION) and not self._ending.finished

    def _interrupt_step(self) -> None:
        self._is_late = True
        signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGTERM)

    def _exit_when_safe(self) -> None:
        self._connection.uninterrupted.call_when_safe(self._exit)

    def _exit(self) -> None:
        if self._deadline:
            self._deadline.cancel()
        if not self._exiting:
            self._exiting = True
            if not (self._is_late and self._is_in_step()):  # else the script may have to restore its weights first
                self.leave()
            raise SystemExit(128 + signal.SIGTERM)
