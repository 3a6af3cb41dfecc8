"""A hand-written loop over the job's epochs."""

from collections.abc import Iterator

from .._data.batches import Batches
from .._sidecar.activity import Place
from .._sidecar.connection import Connection
from .._weights.replica import Replica
from .clock import Clock, Steps
from .script_chief import ScriptChief
from .transfer import StateTransfer


class EpochLoop:
    """If the script calls `turn`, the chief has a turn for each epoch, in their order.

    So the chief skips no epoch, and a new chief repeats the epochs since the last turn that was finished. The job may
    have no batch for it in either case. Scripts rely on having one, so the loader then yields an extra batch.
    """

    def __init__(self, connection: Connection, replica: Replica, batches: Batches, transfer: StateTransfer,
                 steps: Steps) -> None:
        self._connection, self._replica, self._batches, self._transfer = connection, replica, batches, transfer
        self._clock = Clock(batches, steps, -1)
        self.chief = ScriptChief(connection, self._clock, transfer.carry)
        self.epoch = batches.epoch  # that the script sees
        self.running = False
        self.repeats = False  # the script has been in this epoch before, or has skipped it
        self._left_turns = False  # the loop has ended here, and the last turn was another worker's
        self._answer: bool | None = None  # of the last `turn` in this epoch
        self._asked = False  # this rank has called `turn`
        self._all_ranks_ask = False  # as of the last epoch
        self._stepped_at = 0, 0  # the pass of the last step, and the batches that were taken by then
        self._went_back = False

    @property
    def step(self) -> int:
        return self._clock.steps.made_by(self._batches.done_by_job()) if self._batches.over else max(self.chief.step, 0)

    def run(self, count: int) -> Iterator[int]:
        self.running = True
        try:
            for number, epoch in enumerate(self._transfer.epochs(count, lambda: self._next_turn(count))):
                if number == 0:
                    self._begin(epoch)
                yield from self._run_epoch(epoch)
                self.repeats = True
                while (missed := self._next_turn(count)) <= epoch:
                    self._batches.begin_epoch(self._batches.epoch)
                    yield from self._run_epoch(missed)
                self.repeats = False
            self._left_turns = not self.chief.active
        finally:
            self.running = self.repeats = False

    def _begin(self, epoch: int) -> None:
        """The job's progress is known now. Its first worker may have had a lower start than this one."""
        batches, turn = self._batches, self._transfer.turn
        self.chief.turn = self._transfer.turn = min(self.epoch, epoch) if turn is None else turn
        self._clock.step = self._clock.steps.made_by(min(batches.plan.before, batches.done_by_job())) - 1
        self.chief.go_back()
        self._advance()

    def _next_turn(self, count: int) -> int:
        return self.chief.turn if self.chief.takes_turns and self.chief.active else count

    def _run_epoch(self, epoch: int) -> Iterator[int]:
        chief, group = self.chief, self._connection.group
        self.epoch, self._answer = epoch, None
        if chief.takes_turns and chief.active and (self.repeats or not self._batches.has_batch()):
            with self._connection.uninterrupted():
                self._replica.sync.fetch()  # which a step would do
        self._batches.needs_batch = True
        try:
            yield epoch
        finally:
            self._batches.needs_batch = self._batches.extra = False
        # A script may call `turn` on rank 0 only.
        asked, answer = group.agree([self._asked, self._answer])
        chief.takes_turns |= bool(asked)
        self._all_ranks_ask = group.meet(self._asked)
        chief.keep_role()
        if chief.active and chief.turn == epoch and answer is not False:
            chief.end_turn()
        chief.update()
        self._connection.activity.enter(Place.OTHER)
        self._transfer.turn = chief.turn

    def turn(self) -> bool:
        self._asked = True
        self._answer = (bool(self.chief.active) and self._connection.is_chief and self.chief.turn == self.epoch
                        and self._connection.activity.begin_evaluation())
        return self._answer

    def is_last_turn(self) -> bool:
        """Whether all ranks are in a turn that no training follows."""
        batches = self._batches
        return (bool(self._answer) and (self._all_ranks_ask or batches.ranks.size == 1) and batches.over
                and not batches.training and self.epoch >= max(batches.epoch, batches.epochs_begun() - 1))

    def lost_turn(self) -> int | None:
        """For the worker with the final model: the first epoch whose turn no chief has finished, if it is too late."""
        chief = self.chief
        lost = self._left_turns and chief.takes_turns and chief.turn < self._batches.epochs_begun()
        return chief.turn if lost else None

    def note_step(self) -> None:
        """With several optimisers, only the first step after a batch counts."""
        if self.running and self._stepped_at != (now := (self._batches.passes, self._batches.taken)):
            self._stepped_at = now
            self._advance()

    def _advance(self) -> None:
        clock = self._clock
        if self._went_back:
            self._went_back = False
            clock.go_back()
            self.chief.go_back()
        # The estimate stays below the last step, since a loop that sees that may stop.
        clock.step = max(clock.step, min(clock.steps.made_by(self._batches.done_by_job()), clock.steps.total - 1))
        self.chief.next_step()

    def go_back(self) -> None:
        """The job resumes from a checkpoint."""
        self._went_back = True
