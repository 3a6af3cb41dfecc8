"""The batches that the job assigns to this worker, and the epoch that the worker is in."""
from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator
from typing import Any, NamedTuple

import torch

from .._compat import is_asked_by_loop
from .._compat.datasets import Selection
from .._sidecar.activity import Place
from .._sidecar.connection import Connection
from .._sidecar.protocol import MOST_DRAWS, Message
from .._sidecar.ranks import world_size
from .._types import Unsupported
from .._weights.replica import Replica
from .order import Order
from .plan import Draw, Plan, batches_in
from .randomness import OwnSeeds
from .stream import Stream

# One request asks for batches that take about this long together: an answer takes up to half a millisecond while
# PyTorch keeps all cores busy.
_ASK_SECONDS = 0.04
_HELD_SECONDS = 0.05  # between two requests while the worker must not start a batch
_END = object()


class Source(NamedTuple):
    """How a loader yields this worker's batches."""

    available: Callable[[], Iterable[Any]]  # those that it can have now
    end_pass: Callable[[], None] = lambda: None


class Batches:
    """A batch is drawn by the sidecar, prepared by the loader, delivered to the script, and done after a step."""

    def __init__(self, connection: Connection, replica: Replica,
                 end_iteration: Callable[[], None] = lambda: None) -> None:
        """`end_iteration` is called whenever the script comes for its next batch."""
        self._connection, self._group, self._replica = connection, connection.group, replica
        self._end_iteration = end_iteration
        # Whether this worker has to wait before its next step. It gets the seconds for which it has done so.
        self.is_held: Callable[[float], bool] = lambda _: False
        self._held_seconds = 0.0
        self.after_asking: Callable[[], None] = lambda: None  # whether a batch may start
        self.on_start: Callable[[], None] = lambda: None  # called before each pass, and when this worker finishes
        self.before_early_stop: Callable[[], None] = lambda: None
        self.ranks, self.activity, self.warn = connection.group.ranks, connection.activity, connection.warn
        self.before_last: Callable[[], None] = lambda: None  # the script gets the last batch of its even share
        self.after_pass: Callable[[], None] = lambda: None  # called once `goes_on` is known
        self.world = world_size()
        self.plan = Plan(0, 0, 0)  # until `set_plan`
        self.source = Source(self._no_data)  # of the script's loader
        self.order: Order | None = None  # of the script's own sampler
        self.stream: Stream | None = None
        self.selection = Selection()
        self.sequence: Any = None  # whose elements are the script's batches, if there is one
        self._generator: torch.Generator | None = None  # with which the script's own loader shuffles
        self._seeds = OwnSeeds(lambda: self.activity.place is Place.STEP)
        self.epochs = 0  # of the job
        self.epoch = 0
        self.training = False  # the epoch has batches left; otherwise a loader yields its whole dataset
        self.own_shards = False  # the script asks for them, of a stream
        self.is_plain_iterable = False  # with `own_shards`, each worker then reads all of its own
        self._pass: int | None = None  # the number of the script's loop over them, while it is in that
        self._outside_of_loop: Iterator[Any] | None = None  # that pass, if the script has begun it with `next`
        self.passes = 0  # such loops that it has begun
        self.goes_on = False  # the last one was full, and this worker has another one in the same epoch
        self._short = 0  # the batches of the last one, if it was short
        # In a loop over steps: what the script's loader yields next, each with its epoch.
        self.for_step: deque[tuple[int, Any]] | None = None
        self.read_in_step = 0  # from that loader
        self.over = False  # the job has no more batches
        self.stopped_early = False  # by the script of any worker
        self.taken = 0  # batches delivered in all
        self.steps = 0  # of these, those that a step has followed
        self.stepped_behind_pass = False  # the last such step came when the pass had ended
        self.shares_short_steps = False  # the script makes one where `ends_short_step` says so
        self.done = 0  # draws of the sidecar that are done and not reported yet
        self._unstepped = 0  # the same, of those without a step. They count only if the script goes on.
        self.untrained = 0  # draws that count as done although their step is still to come
        self._skipped = 0  # like `done`, of those that the script's own checkpoint has had
        self.needs_batch = False  # the script's epoch gets an extra batch if the job has none for it
        self.extra = False  # it has got that batch, which does not count as progress
        self.last = Draw(0, 0, False, [])  # that was delivered
        self._skipped_to = 0, 0  # an epoch, and a batch in it
        self._ahead: int | None = None  # the place of a batch that the script trains on after the job's end
        self._extra_draws: list[Draw] = []
        self._drawn: deque[Draw] = deque()
        self._prepared: deque[Draw] = deque()
        self._may_start: deque[bool] = deque()
        self._delivered = self._completed = 0  # since the last step: batches, and whole draws of the sidecar
        self._taken_by_step = self._taken_before_pass = 0  # `taken` at the last step, and when the last pass began
        self._job_batches = 0  # done by all workers together, according to the last message
        self._since_message = 0  # batches that this worker has done
        connection.on("next", self._receive)

    @property
    def in_pass(self) -> bool:
        return self._pass is not None

    @property
    def has_stepped(self) -> bool:
        """Since the last batch."""
        return self.taken == self._taken_by_step

    @property
    def length(self) -> int:
        """Of the script's loader. After a short pass it is that of the pass, so that a mean over it is right."""
        return self._short or self.plan.batches

    @property
    def place(self) -> int | None:
        """While shares are even: the batches of the loop that this worker has done, counted from the job's start."""
        if (upcoming := self._prepared or self._drawn) and not self._delivered:
            return upcoming[0].place
        return None if self.last.place is None else self.last.place + 1 - self._delivered

    @property
    def most_done(self) -> int:
        """The position up to which each batch of this worker takes the loop one batch further."""
        if self.world == 1:
            return self.total
        return 0 if self.last.place is None else self.last.place + 1

    @property
    def has_last(self) -> bool:
        """Whether the script has got the last batch of its even share."""
        return self.last.place == self.total - 1

    @property
    def in_this_pass(self) -> int:
        return self.taken - self._taken_before_pass

    def room(self, epoch: int) -> int:
        """The batches that a pass of this epoch has at most."""
        skipped = self._skipped_to[1] if epoch == self._skipped_to[0] else 0
        return min(self.plan.batches, self.total - epoch * self.plan.batches) - skipped

    def set_plan(self, plan: Plan, generator: torch.Generator | None = None) -> None:
        self.plan, self._generator = plan, generator

    def start_at(self, epoch: int) -> None:
        """The script resumes from a checkpoint of its own. The job uses this only from its first worker."""
        self.epoch, self.plan = epoch, self.plan._replace(before=epoch * self.plan.batches)

    def start_within(self, epoch: int, batches: int) -> None:
        """The script's own checkpoint has had so many batches of this epoch. They count as done without a step."""
        self.plan = self.plan._replace(before=epoch * self.plan.batches + batches)
        self._skipped_to = epoch, batches

    def end_at(self, batches: int) -> None:
        """The job ends after so many batches of the script's loop."""
        self.plan = self.plan._replace(total=batches)

    def set_order(self, order: Order) -> None:
        """A loader that replaces another one keeps its seed."""
        if self.order is not None:
            order.reseed(self.order.seed, self.order.offset)
        self.order = order

    def set_stream(self, loader: Any, batches: Callable[[], Iterator[Any]]) -> Stream:
        """`batches` begins an iteration of `loader`. A loader that replaces another one keeps its state."""
        stream = Stream(self._connection, loader, batches, self.plan.batch_size, self.ask_if_over)
        if self.stream is not None:
            stream.continue_from(self.stream)
        self.stream = stream
        return stream

    def begin(self, epochs: int, accumulated: int) -> Message:
        """Seeds the samplers and random generators. Returns the description of the data for the job.

        `accumulated`: the batches of a step. A framework also makes a step for those that are left in an epoch.
        """
        plan, self.epochs = self.plan, epochs
        if plan.parts > self.ranks.size:
            raise Unsupported(f"the sampler's num_replicas must be at most this worker's {self.ranks.size} ranks, got "
                              f"{plan.parts}; the job itself divides the samples among workers")
        if self.order is not None:
            seed = self._group.agree(self.order.seed)
            self.order.reseed(seed, self.order.seed - seed if plan.parts == 1 else 0)
        own_shards = self._connection.settings.get("own_shards", self.own_shards)
        if own_shards and self.is_plain_iterable:
            self.stream = None
        if self.stream is not None:
            self.stream.begin(own_shards)
        self._seeds.begin(self._connection.member, self._generator)
        return {"samples": plan.samples, "batch_size": plan.batch_size, "dataset": plan.dataset,
                "processes": plan.parts * plan.together, "shuffle": plan.shuffle, "data_epochs": epochs,
                "by_data_epoch": plan.by_epoch, "world_size": plan.world,
                "accumulated": 1 if plan.by_epoch else accumulated,
                "batches": plan.of_all_parts(plan.total), "batches_before": plan.of_all_parts(plan.before)}

    def skip_to(self, epoch: int) -> None:
        """To the epoch of a state that was loaded. Before training, that replaces the script's own start."""
        self.epoch = max(self.epoch, epoch) if self._replica.began else epoch
        self.last = self.last._replace(place=None)  # the job may have gone back
        for draws in (self._drawn, self._prepared):
            for at, each in enumerate(list(draws)):
                draws[at] = each._replace(place=None)

    def begin_epoch(self, epoch: int) -> None:
        self._end_pass()  # a loop may keep the iterator of the last epoch
        self.epoch, self.training, self.goes_on, self._short = epoch, True, False, 0

    def has_batch(self) -> bool:
        """Whether the batch that `peek` has found is one for this worker's epoch."""
        return bool(self._drawn) and not self.over and self._drawn[0].epoch <= self.epoch

    def ends_short_step(self, accumulated: int) -> bool:
        """Whether the script has the last batch of an epoch whose last step has fewer batches than the others."""
        draw, self.shares_short_steps = self.last, True
        if self.world == 1:
            is_last = batches_in(self.plan.samples - draw.position, self.plan.batch_size) <= self.plan.parts
        else:
            is_last = (self.in_this_pass == self.room(self.epoch)
                       or draw.place is not None and (draw.place + 1) % self.plan.batches == 0)
        return self.in_pass and not self.extra and self.plan.batches % accumulated > 0 and draw.leased and is_last

    def epochs_begun(self) -> int:
        """The epochs that `done_by_job` amounts to, rounded up."""
        return -(-self.done_by_job() // self.plan.batches)

    def done_by_job(self) -> int:
        """The job's position in batches of the loop, as far as this worker knows. With even shares it is its own."""
        skipped = self.plan.before if self._skipped_to[1] else 0  # the coordinator may not have heard of them yet
        if (place := self._ahead if self.over else self.place) is not None:
            return min(max(place, skipped), self.total)
        return min(max(self._job_batches, skipped) + self._since_message // self.world, self.total)

    def left_in_job(self) -> int:
        return self.total - self.done_by_job()

    @property
    def interrupted(self) -> bool:
        """Whether the job was stopped before its end, as by Ctrl-C, and not by a script."""
        return self.over and not self.stopped_early and self._ahead is None and self.left_in_job() > 0

    @property
    def total(self) -> int:
        return self.plan.total or self.epochs * self.plan.batches

    def iterate(self, source: Source, whole: Callable[[], Iterator[Any]]) -> Iterator[Any]:
        """This worker's batches in its epoch.

        A pass that begins inside that one or after it, such as an evaluation, has batches of `whole` instead.
        """
        return self._iterate(source, whole) if self.training and self.for_step is None else self._other_pass(whole)

    def _other_pass(self, whole: Callable[[], Iterator[Any]]) -> Iterator[Any]:
        """The script may keep it for a loop over steps, which has the job's batches for it.

        In a fast worker it then lasts until the job's epoch ends, since the script may never begin another one.
        """
        rest, assigned, first, self._short = None, 0, None, 0
        while assigned < max(self.plan.batches, 1) or self.for_step and self.for_step[0][0] == first:
            if self.for_step:
                (epoch, batch), assigned = self.for_step.popleft(), assigned + 1
                first = epoch if first is None else first
            elif (batch := next(rest := whole() if rest is None else rest, _END)) is _END:
                return
            self.read_in_step += 1
            yield batch

    def _no_data(self) -> Iterator[None]:
        self.prepare()
        if self.deliver():
            yield None

    def _iterate(self, source: Source, whole: Callable[[], Iterator[Any]]) -> Generator[Any, None, str]:
        """A script that does not expect the StopIteration fails with the returned text."""
        if self.in_pass:
            yield from self._inner_pass(whole)
        else:
            own = self.own_pass(source)
            self._outside_of_loop = None if is_asked_by_loop() else own
            yield from own
        return ("a pass has fewer than len(loader) batches if other workers have made them; take them with a `for` "
                "loop, or with itertools.islice")

    def _inner_pass(self, whole: Callable[[], Iterator[Any]]) -> Iterator[Any]:
        """A script may look at a batch with `next`, and keep that iterator. The loop that trains then continues it."""
        first = self._outside_of_loop if not self._pass_has_step and is_asked_by_loop() else None
        taken, count = self.taken, 0
        for batch in whole():
            yield batch
            count += 1
            if first is not None and self._pass_has_step and self.taken == taken:
                break
        else:
            return
        for _ in range(count - 1):  # the first step had other batches in their place
            next(first, None)
        yield from first

    @property
    def _pass_has_step(self) -> bool:
        return self._taken_by_step > self._taken_before_pass

    def own_pass(self, source: Source) -> Iterator[Any]:
        self.on_start()
        number = self._pass = self.passes = self.passes + 1
        self._taken_before_pass = self.taken
        try:
            self._end_iteration()  # the script may have left its last pass early
            while (draw := self.next_in_pass(wait=True)) is not None:
                if self._is_skipped(draw):
                    self.prepare()
                    if self._start() and draw.last:
                        self._skipped += 1
                else:
                    yield from self._serve(source)
            if self.needs_batch:
                self.needs_batch, self.extra = False, True
                self._extra_draws = [self.plan.extra_draw(self.epoch, self.passes)]
                yield from self._serve(source)
            self.training, self.goes_on = False, self.epoch_goes_on()
            self.after_pass()
            if (count := self.in_this_pass + self.extra) < self.room(self.epoch):
                self._short = count
        finally:
            if self._pass == number:
                self._end_pass()
            if not self.in_pass:
                source.end_pass()

    def _is_skipped(self, draw: Draw) -> bool:
        epoch, batches = self._skipped_to
        number = draw.position // self.plan.samples_at_once if draw.place is None else draw.place % self.plan.batches
        return draw.leased and draw.epoch == epoch and number < batches

    def next_in_pass(self, wait: bool, want: int = 1) -> Draw | None:
        """Like `peek`, but None at the end of the script's pass."""
        if not self.extra and self.in_this_pass + len(self._prepared) >= max(self.room(self.epoch), 1):
            return None
        draw = self.peek(wait, want)
        return draw if draw is not None and draw.epoch <= self.epoch else None

    def epoch_goes_on(self) -> bool:
        """After a pass: whether it was full, and so much of the epoch is left that the next one would begin too early.

        A few batches that a lost or slow worker has left go into the next epoch's pass instead.
        """
        if self.in_this_pass < self.room(self.epoch) or (draw := self.peek(wait=True)) is None:
            return False
        left = (self.epoch + 1 - draw.epoch) * self.plan.batches - draw.position // self.plan.samples_at_once
        return draw.epoch <= self.epoch and draw.leased and 2 * left > self.room(self.epoch + 1)

    def end_ahead(self) -> bool:
        """Counts the script's last batch as done already, and waits. Returns whether the job is complete then."""
        if self.peek(wait=True) is None and not (self.stopped_early or self.interrupted):
            self._ahead = self.last.place
        return self._ahead is not None

    def _serve(self, source: Source) -> Iterator[Any]:
        self._seeds.before_batch()  # a loader draws the seeds of its processes
        for batch in self.activity.watch(source.available):
            if self.has_last and not self.extra:
                self.before_last()
            yield batch
            self._end_iteration()
            self._seeds.before_batch()

    def peek(self, wait: bool, want: int = 1) -> Draw | None:
        """The next batch to prepare. None if there is none now or, with `wait`, if there will never be one."""
        if self.extra:
            return self._extra_draws[0] if self._extra_draws else None
        if not self._drawn and not self.over:
            self._ask(want, wait=False)
        if wait and not self._drawn:
            self.untrained += self._completed
            self._count_delivered()  # even if the script still accumulates their gradients: others may wait for them
            with self._connection.uninterrupted:
                self._replica.sync.note_wait()
            while not self._drawn and not self.over:
                self._ask(want, wait=True)
        return self._drawn[0] if self._drawn and not self.over else None

    def prepare(self) -> Draw:
        """Takes the batch that `peek` returned."""
        if self.extra:
            return self._extra_draws.pop()
        self._prepared.append(self._drawn.popleft())
        return self._prepared[-1]

    def has_prepared(self) -> bool:
        return bool(self._prepared)

    def deliver(self) -> bool:
        """Takes the oldest prepared batch. Returns False if the job has given it to another worker since."""
        if self.extra:
            return True
        with self._connection.uninterrupted:
            self._replica.sync.note_batch()
        draw = self._prepared[0]
        if not self._start():
            return False
        self._replica.note_batch()
        self._delivered += 1
        self._completed += draw.last
        self.taken += 1
        self.last, self.needs_batch, self._held_seconds = draw, False, 0.0
        return True

    def take_back(self) -> None:
        """A framework has dropped the batch that was delivered last. The next pass begins with it."""
        self._prepared.appendleft(self.last)
        if self.last.last:
            self._may_start.appendleft(True)
        self._delivered -= 1
        self._completed -= self.last.last
        self.taken -= 1

    def _start(self) -> bool:
        """Removes the oldest prepared batch, and returns whether it may start."""
        while not self._may_start and not self.over:
            if self._must_wait():
                with self._connection.uninterrupted:
                    self._replica.sync.flush()
                time.sleep(_HELD_SECONDS)
                self._held_seconds += _HELD_SECONDS
            self._ask(0, wait=False)
            self.after_asking()
        if self.over:
            return False
        return self._may_start.popleft() if self._prepared.popleft().last else self._may_start[0]

    def _must_wait(self) -> bool:
        return (not self._delivered and self._connection.settings.get("wait_for_turns", True)
                and self._group.agree(self.is_held(self._held_seconds)))  # only rank 0 may know what is due

    def note_step(self) -> None:
        self._since_message, self._ahead = self._since_message + self._delivered, None
        self._count_delivered()
        self.done, self._unstepped, self.untrained = self.done + self._unstepped, 0, 0
        if not self.has_stepped:
            self.steps, self.stepped_behind_pass = self.steps + 1, not self.in_pass
        self._taken_by_step = self.taken

    def finish(self) -> None:
        """Tells the job that this worker trains no more. A script that stops early ends the job for all workers."""
        self.on_start()
        if self._ahead is None:
            self.training = False
            self._end_pass()
        if self.has_last:  # the script has not stopped early, so the other workers finish their shares
            self.peek(wait=True)
        if not self.over:
            self._connection.check_thread()
            self.before_early_stop()
            self._report({"kind": "next", "skip": True})
            self._group.wait_for("next")
        self._report({"kind": "finish", "untrained": (self.untrained + self._unstepped) * self.interrupted})

    def _count_delivered(self) -> None:
        self.done, self._delivered, self._completed = self.done + self._completed, 0, 0

    def _end_pass(self) -> None:
        """Counts delivered batches as done, even without a step, and keeps the others for the next pass."""
        self._pass, self._unstepped, self._completed = None, self._unstepped + self._completed, 0
        self._count_delivered()
        self._drawn.extendleft(reversed(self._prepared))
        self._prepared.clear()

    def _ask(self, want: int, wait: bool) -> None:
        self._connection.check_thread()
        seconds = self._replica.sync.step_seconds * max(1, self._replica.steps / max(self.taken, 1))
        at_once = max(1, min(MOST_DRAWS, int(_ASK_SECONDS / seconds) if seconds else 1))
        if self.ranks.size > 1:
            self._group.send({"kind": "status"})
        start, want = (0, want) if self._must_wait() else (at_once, max(want, at_once))
        self._report({"kind": "next", "start": start, "want": min(MOST_DRAWS, want), "wait": wait})
        self._group.wait_for("next")

    def ask_if_over(self) -> bool:
        self._report({"kind": "next", "start": 0, "want": 0, "wait": False})
        self._group.wait_for("next")
        return self.over

    def _report(self, message: Message) -> None:
        with self._connection.uninterrupted:  # a worker that leaves reports exactly the batches that were not sent
            done, skipped = self.done + self._unstepped, self._skipped
            self.untrained += self._unstepped
            self.done = self._unstepped = self._skipped = 0
            self._group.send({**message, "done": done, "skipped": skipped, **self._replica.report()})

    def _receive(self, message: Message) -> None:
        self.over, self.stopped_early = message["over"], "stopped_at" in message
        if self.stopped_early:  # the job counts the rest as done
            self._job_batches = max(self._job_batches, self.plan.batches_at(message["stopped_at"]))
        else:
            self._job_batches, self._since_message = self.plan.batches_at(message["data_epochs"]), 0
        for number, (epoch, position, count, leased, *place) in enumerate(message.get("drawn", [])):
            samples = self._replica.sync.buffer.samples(number, count)
            self._drawn += self.plan.split(Draw(epoch, position, leased, samples, True, *place))
        self._may_start.extend(message.get("started", []))
