"""Whether this worker is the chief, and so may evaluate, save and log."""
from __future__ import annotations

import time

from .activity import Activity, Place
from .protocol import Message

_START_SECONDS = 5.0  # within which workers that were started together are ready


class Role:
    """The coordinator names the chief. The sidecar ends its term, also without a message, unless it is writing.

    No method communicates, so a rank may call one that the others do not.
    """

    def __init__(self, activity: Activity) -> None:
        self._activity = activity
        self.is_named = False
        self.is_expected = False  # worker 1 becomes the chief unless it is late, so it opens the job's logs
        self.term = 0  # in which this worker was named last
        self._has_final_model = False  # it then stays the chief
        self._told_at: float | None = None  # for the first time

    def receive(self, message: Message) -> None:
        """Of the kind "next" or "finalize"."""
        self._has_final_model |= message["kind"] == "finalize"
        self.is_named, self.term = message["is_chief"] or message["kind"] == "finalize", message.get("term", 0)
        if self._told_at is None:
            self._told_at = time.monotonic()

    def may_be_first(self) -> bool:
        """Whether it may become the job's first chief. Any other than the expected one waits for that one at first."""
        return self.is_expected or self._told_at is not None and time.monotonic() >= self._told_at + _START_SECONDS

    def may_write(self) -> bool:
        """If so, this worker stays the chief until it enters another place, as by taking its next batch."""
        activity, before = self._activity, self._activity.place
        if not self.is_named:
            return False
        if self._has_final_model or before is Place.EVALUATION:
            return True
        if not self._is_in_term():
            return False
        activity.enter(Place.EVALUATION)
        if self._is_in_term():  # the sidecar may have ended it between the last two lines
            return True
        activity.enter(before)
        return False

    def give_up(self) -> None:
        """`may_write` has found that the term is over."""
        self.is_named = False

    def _is_in_term(self) -> bool:
        return self._activity.term == self.term or self._activity.other_rank_evaluates()
