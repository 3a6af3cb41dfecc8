"""A hand-written loop over the job's epochs."""
from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from .._compat.wrappers import is_redirected
from .._data.batches import Batches
from .._sidecar.activity import Place
from .._sidecar.connection import Connection
from .._weights.replica import Replica
from .clock import Clock
from .loop_checks import OrderCheck
from .schedules import EpochSchedules, LoopSchedules
from .script_chief import ScriptChief
from .transfer import StateTransfer

_LONG_WAIT = 0.5  # seconds; a shorter one may only be for news of the chief
_MOST_WAIT = 5.0  # seconds, once for each turn, for a chief that is an epoch late for it
_LATER = 1e-9  # epochs; the code between two epochs follows the last step of one, and precedes the first of the next


class EpochLoop:
    """If the script calls `turn`, the chief has a turn for each epoch, in their order.

    So the chief skips no epoch, and a new chief repeats the epochs since the last turn that was finished. The job may
    have no batch for it in either case. Scripts rely on having one, so the loader then yields an extra batch.

    A worker that has more batches than a process of DDP repeats an epoch's number. Its turn follows the last pass.
    """

    def __init__(self, connection: Connection, replica: Replica, batches: Batches, transfer: StateTransfer,
                 clock: Clock, chief: ScriptChief, schedules: LoopSchedules, epoch_schedules: EpochSchedules) -> None:
        self._connection, self._replica, self._batches, self._state = connection, replica, batches, transfer.epochs
        self._clock, self.chief = clock, chief
        self._schedules, self._epoch_schedules = schedules, epoch_schedules
        self.epoch = batches.epoch  # that the script sees
        self.running = False
        self._left_turns = False  # the loop has ended here, and the last turn was another worker's
        self._answer: bool | None = None  # of the last `turn` in this epoch
        self._asked = False  # this rank has called `turn`
        self._all_ranks_ask = False  # as of the last epoch
        self._passes = 0  # over the job's batches, before this epoch
        self._has_passed = False  # over the job's batches, in the last epoch
        self._left_pass = False  # the script has ended the last epoch inside its pass over the job's batches
        self._order = OrderCheck(batches.sequence, chief, connection.warn) if batches.sequence is not None else None
        self._held_before_turn = 0.0  # seconds of the present wait
        self._uncounted = 0  # steps in this epoch, outside the pass over the job's batches
        self._stepped_at = 0, 0  # the pass of the last step, and the batches that were taken by then
        schedules.on_batch_step = lambda scheduler: epoch_schedules.forget(scheduler, self._state.schedulers or [])
        batches.after_pass, chief.find_position = self._after_pass, self._position
        batches.is_held, batches.after_asking = self._waits_for_chief, self._reach_batch

    @property
    def step(self) -> int:
        return self._clock.reported if self._clock.over else max(self.chief.step, 0)

    @property
    def steps_done(self) -> int:
        """Unlike `step`, it may be the last one before the job is over."""
        return max(self.step, self._clock.reported)

    def run(self, count: int) -> Iterator[int]:
        self.running = True
        batches, schedules = self._batches, self._schedules
        try:
            for number, epoch in enumerate(self._epochs(count)):
                if number == 0:
                    self._begin(epoch)
                schedules.begin_pass(again=False)
                yield from self._run_epoch(epoch)
                while ((again := self._has_passed and batches.epoch_goes_on())
                       or self._next_turn(count) <= epoch):
                    schedules.repeats = not again
                    schedules.begin_pass(again=True)
                    batches.begin_epoch(batches.epoch)
                    yield from self._run_epoch(epoch if again else self._next_turn(count))
                schedules.repeats = False
            self._left_turns = not self.chief.active
        finally:
            self.running = self._schedules.repeats = False

    def _epochs(self, count: int) -> Iterator[int]:
        """Those in which this worker has batches or a turn. Schedulers that count epochs are kept at the job's."""
        batches, state, schedules = self._batches, self._state, self._epoch_schedules
        last = batches.epoch - 1  # that of a donor, of a checkpoint, or of the script's own start
        own_start, loads = not state.received, self._clock.loads
        needs_first = self._schedules.start.needs_first_epoch
        while ((draw := batches.peek(wait=True)) is not None
               or max(self._next_turn(count), last + 1) < batches.epochs_begun()):
            epoch = min(draw.epoch if draw is not None else count, self._next_turn(count))
            if needs_first:
                epoch, needs_first = min(epoch, last + 1), False
            if own_start:  # that of the job may be lower
                last, own_start = min(last, epoch - 1), False
            went_back, loads = loads != self._clock.loads, self._clock.loads  # those batches are trained on again
            due = min(last + 1, count - 1) if went_back else last + 1
            if due >= count:
                return
            if self._left_pass and draw is not None and draw.epoch < due:
                self._connection.warn("EpochLeftEarly", "the script leaves its loop over the batches before the end of "
                                      "an epoch, so its next epoch has the batches that were left, and a limit "
                                      "of batches holds for each worker; for shorter epochs use "
                                      "grapevine.share(loader, length), and to stop leave the loop over epochs too")
            self.chief.decisions.begin()
            if state.loaded_schedulers is not None and (not went_back or epoch == batches.epoch):
                schedules.undo_last_step(state.loaded_schedulers)
            state.loaded_schedulers = None
            batches.begin_epoch(last := max(epoch, due))
            schedules.skip(due, last)
            self.chief.decisions.end(last + _LATER)
            state.schedulers = schedules.snapshot(last)
            yield last
        schedules.skip(last + 1, batches.done_by_job() // batches.plan.batches)

    def _begin(self, epoch: int) -> None:
        """The job's progress is known now. Its first worker may have had a lower start than this one."""
        self.chief.turn = self._state.turn = min(self.epoch, epoch) if self._state.turn is None else self._state.turn
        self._restart_clock(self._clock.first)

    def _restart_clock(self, step: int) -> None:
        self._clock.step = step - 1
        self.chief.go_back()
        self._advance(own=1)

    def skips(self, loader: Any, batches: int) -> bool:
        """The script resumes within this epoch. Returns whether the job leaves out these batches of the loader."""
        if not is_redirected(loader):
            return False
        self._batches.start_within(self.epoch, batches)
        self._restart_clock(max(self._clock.steps.made_by(self._batches.plan.before), self._clock.step))
        return True

    def _next_turn(self, count: int) -> int:
        chief = self.chief
        return chief.turn if chief.takes_turns and chief.active and not self._is_unfinished(chief.turn) else count

    def _is_unfinished(self, epoch: int) -> bool:
        """In a job that was interrupted. A checkpoint from its turn would have the epoch for done."""
        return self._clock.interrupted and epoch >= self._batches.done_by_job() // self._batches.plan.batches

    def _run_epoch(self, epoch: int) -> Iterator[int]:
        chief, group = self.chief, self._connection.group
        self.epoch, self._answer = epoch, None
        if chief.takes_turns and chief.active and (self._schedules.repeats or not self._batches.has_batch()):
            with self._connection.uninterrupted:
                self._replica.sync.fetch()  # which a step would do
        self._batches.needs_batch, self._uncounted, self._passes = True, 0, self._batches.passes
        try:
            yield epoch
        finally:
            self._batches.needs_batch = self._batches.extra = False
        self._schedules.end_pass()
        self._watch()
        chief.reach(self._position())
        self._has_passed = self._batches.passes > self._passes
        self._left_pass = (self._batches.training and self._has_passed
                           and self._batches.in_this_pass < self._batches.room(self._batches.epoch))
        if self._uncounted > len(self._replica.optimizers) and (self._connection.had_peers or not self._has_passed):
            self._connection.warn("StepsNotCounted", "the script makes steps outside of the first pass over the loader "
                                  "that grapevine has returned, so each worker makes all of them, and the job counts "
                                  "none; train in one `for batch in loader` in each epoch")
        # A script may call `turn` on rank 0 only.
        asked, answer = group.agree([self._asked, self._answer])
        chief.takes_turns |= bool(asked)
        self._all_ranks_ask = group.meet(self._asked)
        chief.keep_role()
        if chief.active and chief.turn == epoch and answer is not False:
            chief.end_turn()
        chief.update()
        self._connection.activity.enter(Place.OTHER)
        self._state.turn = chief.turn
        if self._clock.interrupted:  # the job that resumes has a turn for the rest of this epoch
            self._state.turn = min(chief.turn, self._clock.reported // self._clock.steps.per_epoch)

    def _position(self, steps_back: int = 0) -> float:
        """Of the code that the script is in: see `Decisions`."""
        batches, start = self._batches, self._clock.epoch_start
        if batches.in_pass or batches.goes_on:
            in_epoch = self.chief.position_of(max(self.step, start + 1) - steps_back)
            return min(max(in_epoch, batches.epoch + 2 * _LATER), batches.epoch + 1)
        return batches.epoch + (1 + _LATER if batches.passes > self._passes else 2 * _LATER)

    def _watch(self) -> None:
        self.chief.watch(self._position(), is_exact=not (self._batches.in_pass or self._batches.goes_on))

    def _after_pass(self) -> None:
        self._schedules.after_pass()
        self.chief.decisions.begin()

    def turn(self) -> bool:
        self._asked = True
        self._watch()
        batches = self._batches
        has_left = self.has_left_at_share() and not (batches.has_last or batches.over)
        is_early = (batches.goes_on or has_left) and self.epoch == batches.epoch or self._is_unfinished(self.epoch)
        self._answer = self.chief.turn == self.epoch and not is_early and self.chief.begin_turn()
        return self._answer

    def has_left_at_share(self) -> bool:
        """Whether the script has left this epoch's pass where a counter of its own would end its training."""
        batches = self._batches
        return (batches.passes > self._passes and batches.training and not (batches.in_pass or batches.extra)
                and self._clock.has_just_made_share(within=2))

    def is_last_turn(self) -> bool:
        """Whether all ranks are in a turn that no training follows."""
        batches = self._batches
        return (bool(self._answer) and (self._all_ranks_ask or batches.ranks.size == 1) and batches.over
                and not batches.training and self.epoch >= max(batches.epoch, batches.epochs_begun() - 1))

    def lost_turn(self) -> int | None:
        """For the worker with the final model: the first epoch whose turn no chief has finished, if it is too late."""
        chief = self.chief
        lost = self._left_turns and chief.takes_turns and chief.turn < self._batches.epochs_begun()
        return chief.turn if lost and not self._is_unfinished(chief.turn) else None

    def _reach_batch(self) -> None:
        self.chief.reach(self._position(steps_back=1))

    def end_iteration(self) -> None:
        """The script comes for its next batch."""
        self._reach_batch()
        if self._order is not None and self._connection.had_peers:
            self._order.check(self.epoch)

    def note_step(self) -> None:
        """With several optimisers, only the first step after a batch counts."""
        self._uncounted += not self._batches.in_pass
        if self.running and self._stepped_at != (now := (self._batches.passes, self._batches.taken)):
            self._stepped_at = now
            # A script that sees the last step may stop. With several optimisers, the iteration may not be over yet.
            if self._batches.has_last and len(self._replica.optimizers) == 1:
                self._batches.peek(wait=True)
            self._advance(own=int(self._batches.last.leased and not self._batches.extra))

    def _advance(self, own: int) -> None:
        if self._clock.rewind():
            self.chief.go_back()
        self._clock.follow(own, alone=not self._connection.had_peers)
        self.chief.next_step()
        self._state.turn = self.chief.turn

    def _waits_for_chief(self, held: float) -> bool:
        """The next epoch needs the decisions of a turn, if the chief makes any.

        No later one may begin before the turn is over. Otherwise several turns would have the same model, which a
        script takes for a plateau.
        """
        connection, chief = self._connection, self.chief
        if not self.running or connection.role.is_named:
            return False
        chief.update()
        lead = (self._clock.reported // self._clock.steps.per_epoch - chief.turn) * chief.takes_turns
        if not (connection.chief_evaluates and held):
            self._held_before_turn = held
        if lead > 1 and held - self._held_before_turn >= _LONG_WAIT:
            connection.warn("WaitsForTurns", "the code under turn() takes longer than an epoch, so the other workers "
                            "wait for the chief; make it shorter, or use --set script.waitForTurns=false to give it "
                            "models of later epochs")
        if lead > 1:
            return chief.waits("late turn", chief.turn, held, _MOST_WAIT)
        return (lead > 0 and chief.decisions.are_expected and chief.waits("turn", chief.turn, held)
                or chief.is_awaited(held))
