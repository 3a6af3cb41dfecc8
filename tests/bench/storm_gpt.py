"""One worker of `./dev bench storm`: trains the GPT of learning_gpt.py, and causes its own faults.

usage: storm_gpt.py PLAN    the fields of Plan as JSON

All workers of a job run in one folder. There they record when training began, which faults have happened, and the
result, so that a restarted worker continues with the same clock and does not repeat a fault.
"""

import contextlib
import dataclasses
import datetime
import itertools
import json
import math
import os
import pathlib
import signal
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NamedTuple

import torch
from torch.distributed import PrefixStore, TCPStore  # type: ignore[attr-defined]

import grapevine
from grapevine._job import note_loop
from learning_gpt import BATCH, RATE, Learner, Training, held_out_loss, rate_factor

TOO_LONG = 1000
CHECKPOINT_STEPS = 5  # for torchrun; checkpoints of so small a model are cheap
TORCHFT_TIMEOUT = datetime.timedelta(seconds=2)  # of a collective; the default is 60 s


class Fault(NamedTuple):
    kind: str  # kill, nan, large-step, noise, hang-loader, hang-step or hang-evaluation
    at: float  # the job's progress, from 0 to 1
    slot: int | None  # None: the first worker that gets there


@dataclasses.dataclass(frozen=True)
class Plan:
    system: str
    workers: int
    steps: int  # for each worker; with `seconds`, more than it can make
    seed: int
    sleep: float
    seconds: float = 0  # if set, the job trains for so long, and the learning rate follows the clock
    stall_seconds: int = 0  # after which a hung worker is ended; 0: never
    faults: tuple[Fault, ...] = ()
    padding: int = 0  # weights without a gradient between the GPT's tensors


def record(name: str, value: object) -> bool:
    """Only the first call with a name records its value and returns true. A symbolic link makes that atomic."""
    try:
        os.symlink(str(value), name)
    except FileExistsError:
        return False
    return True


def victims(folder: pathlib.Path) -> list[str]:
    """The worker of each fault that has happened."""
    return [os.readlink(link) for link in folder.glob("fault-*")]


def wait_until(condition: Callable[[], bool]) -> None:
    while not condition():
        time.sleep(0.02)


class Worker:
    """The training step and the faults, which are the same for all systems."""

    def __init__(self, plan: Plan, slot: int, name: str) -> None:
        self.plan, self.slot, self.name = plan, slot, name
        self.learner = Learner(Training(plan.workers, plan.steps, plan.seed))
        self.model, self.optimizer = self.learner.model, self.learner.optimizers[0]
        if plan.padding:
            self._pad()
        self._began = math.inf
        self._noisy = False
        self._before: list[torch.Tensor] = []  # the weights before a step that goes wrong
        self.optimizer.register_step_post_hook(self._corrupt)  # runs before the hook of grapevine.join

    def _pad(self) -> None:
        layers = [each for each in self.model.modules() if hasattr(each, "weight")]
        for layer in layers:
            layer.register_parameter("unused", torch.nn.Parameter(torch.zeros(self.plan.padding // len(layers))))
        # With a rate, they would raise the length that Adam can reach, up to which no update is rejected.
        self.optimizer.add_param_group({"params": [layer.unused for layer in layers], "lr": 0.0})
        factor = self.learner.schedules[0].lr_lambdas[0]
        self.learner.schedules = [torch.optim.lr_scheduler.LambdaLR(self.optimizer, factor)]

    def wait_for_start_up(self) -> None:
        note_loop()  # the others may run the top of the script
        record(f"started-{self.slot}", self.name)
        wait_until(lambda: all(os.path.islink(f"started-{slot}") for slot in range(self.plan.workers)))

    def start_clock(self) -> None:
        record("began", time.monotonic())
        self._began = float(os.readlink("began"))

    def elapsed(self) -> float:
        return time.monotonic() - self._began

    def progress(self) -> float:
        if self.plan.seconds:
            return self.elapsed() / self.plan.seconds
        return self.learner.schedules[0].last_epoch / self.plan.steps

    def time_is_up(self) -> bool:
        return bool(self.plan.seconds) and self.progress() >= 1

    def has_fault(self, kind: str) -> bool:
        """A fault that falls into a restart happens in the first step after it."""
        return any(fault.kind == kind and fault.slot in (None, self.slot) and fault.at <= self.progress()
                   and record(f"fault-{number}", self.name) for number, fault in enumerate(self.plan.faults))

    def maybe_hang(self, place: str) -> None:
        if self.has_fault(f"hang-{place}"):
            time.sleep(1e6)

    def load(self, batches: Iterable[torch.Tensor]) -> Iterator[torch.Tensor]:
        for batch in batches:
            self.maybe_hang("loader")
            yield batch

    def batch(self, step: int) -> torch.Tensor:
        """For the systems whose workers all make the same step."""
        return self.learner.samples.view(self.plan.steps, self.plan.workers, BATCH, -1)[step, self.slot]

    def compute(self) -> None:
        """The part of a step that a GPU would compute."""
        if self.has_fault("kill"):
            os.kill(os.getpid(), signal.SIGKILL)
        self.maybe_hang("step")
        time.sleep(self.plan.sleep)

    def compute_with_watchdog(self) -> None:
        """In place of failurePolicy.stallSeconds. It ends only the hung worker, not those that wait for it."""
        signal.alarm(self.plan.stall_seconds)
        self.compute()
        signal.alarm(0)

    def backward(self, loss: torch.Tensor) -> None:
        (loss * math.nan if self.has_fault("nan") else loss).backward()

    def clip(self) -> bool:
        """Returns whether the gradient is finite."""
        return bool(torch.nn.utils.clip_grad_norm_(self.model.parameters(), 1.0, foreach=True).isfinite())

    def update(self) -> bool:
        """Returns false if a fault has changed the step."""
        if self.plan.seconds:
            steps = self.plan.workers * self.plan.steps
            self.optimizer.param_groups[0]["lr"] = RATE * rate_factor(min(self.progress(), 1) * steps, steps)
        self._noisy = self._noisy or self.has_fault("noise")
        if corrupted := self._noisy or self.has_fault("large-step"):
            self._before = [weights.detach().clone() for weights in self.model.parameters()]
        self.optimizer.step()
        if not self.plan.seconds:
            self.learner.schedules[0].step()
        return not corrupted

    def _corrupt(self, *_: object) -> None:
        """Changes the weights, since clipping and Adam would undo a factor on the gradient."""
        for weights, before in zip(self.model.parameters(), self._before, strict=False):
            step = weights.detach() - before
            if self._noisy:
                weights.detach().add_(torch.randn_like(step) * (TOO_LONG * step.square().mean().sqrt()))
            else:
                weights.detach().add_(step, alpha=TOO_LONG - 1)
        self._before = []

    def evaluate(self) -> dict[str, float]:
        self.maybe_hang("evaluation")
        return {"loss": held_out_loss(self.model)}

    def state(self) -> dict[str, Any]:
        return {"model": self.model.state_dict(), "optimizer": self.optimizer.state_dict()}

    def load_state(self, state: dict[str, Any]) -> None:
        self.model.load_state_dict(state["model"])
        self.optimizer.load_state_dict(state["optimizer"])

    def write_result(self, batches: int, seconds: float) -> None:
        record("result", json.dumps({"rate": batches * BATCH / seconds, **self.evaluate()}))


def record_hand_overs() -> None:
    """The file `hand-overs` gets a `p` for each part, and a `w` for each whole model."""
    # Imported here, so that the restarts of torchrun and torchft take no longer.
    from unittest import mock

    from grapevine._weights.buffer import SharedBuffer

    file, put = os.open("hand-overs", os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644), SharedBuffer.put

    def record_and_put(*arguments: Any, **options: Any) -> object:
        os.write(file, b"p" if options.get("ranges") else b"w")
        return put(*arguments, **options)

    mock.patch.object(SharedBuffer, "put", record_and_put).start()


def train_with_grapevine(plan: Plan) -> None:
    """The script does not skip a gradient that is not finite: that is left to Grapevine.

    The file `useful` gets a byte for each useful step. The job's own count includes the samples that `finish` skips.
    """
    useful = os.open("useful", os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
    record_hand_overs()
    pod = os.environ["GRAPEVINE_POD"]
    worker = Worker(plan, int(pod.split("-")[-2]), pod)
    worker.wait_for_start_up()
    loader = grapevine.loader(worker.learner.samples, batch_size=BATCH)
    grapevine.join(worker.model, worker.optimizer, *([] if plan.seconds else worker.learner.schedules))
    for _ in grapevine.epochs(1):
        wait_until(lambda: grapevine.status().members == plan.workers or os.path.islink("began"))
        worker.start_clock()
        for batch in worker.load(loader):
            worker.optimizer.zero_grad()
            loss = worker.model(batch)
            worker.compute()
            worker.backward(loss)
            finite = worker.clip()
            if worker.update() and finite:
                os.write(useful, b".")
            if worker.time_is_up():
                break
        if worker.time_is_up():
            break
    grapevine.finish(worker.evaluate)


def train_with_torchrun(plan: Plan) -> None:
    """Rank 0 writes the checkpoints and the result. The other ranks train until the benchmark ends them."""
    rank = int(os.environ["RANK"])
    worker = Worker(plan, rank, f"rank {rank}")
    # torchrun's store outlives a restart, and still has the addresses of the previous ranks.
    store = PrefixStore(os.environ["TORCHELASTIC_RESTART_COUNT"],
                        TCPStore(os.environ["MASTER_ADDR"], int(os.environ["MASTER_PORT"])))
    torch.distributed.init_process_group("gloo", store=store, rank=rank, world_size=plan.workers)
    first = 0
    with contextlib.suppress(FileNotFoundError):
        first, state = torch.load("checkpoint.pt")
        worker.load_state(state)
    wrapped = torch.nn.parallel.DistributedDataParallel(worker.model)
    worker.start_clock()
    for step in itertools.count(first):
        if rank == 0 and worker.time_is_up():
            return worker.write_result(step * plan.workers, plan.seconds)
        if rank == 0 and step % CHECKPOINT_STEPS == 0:
            torch.save((step, worker.state()), "checkpoint.new")
            os.replace("checkpoint.new", "checkpoint.pt")
        worker.optimizer.zero_grad()
        loss = wrapped(worker.batch(step))
        worker.compute_with_watchdog()
        worker.backward(loss)
        if worker.clip():
            worker.update()


def train_with_torchft(plan: Plan) -> None:
    """Each worker is a replica group of one process. The first writes the result, once it has the current model."""
    import torchft

    slot = int(os.environ["REPLICA_GROUP_ID"])
    worker = Worker(plan, slot, f"replica {slot}")
    store = TCPStore("127.0.0.1", 0, is_master=True, wait_for_workers=False)
    manager = torchft.Manager(torchft.ProcessGroupGloo(TORCHFT_TIMEOUT), worker.load_state, worker.state,
                              min_replica_size=1, timeout=TORCHFT_TIMEOUT, rank=0, world_size=1, hostname="127.0.0.1",
                              store_addr="127.0.0.1", store_port=store.port, replica_id=str(slot), init_sync=False)
    worker.wait_for_start_up()
    worker.start_clock()
    while True:
        manager.start_quorum()
        worker.optimizer.zero_grad()
        loss = worker.model(worker.batch(manager.current_step()))
        worker.compute_with_watchdog()
        worker.backward(loss)
        # Not by torchft.DistributedDataParallel, which in 0.2.0 fails an assertion in all workers when one is lost.
        gradients = [weights.grad for weights in worker.model.parameters() if weights.grad is not None]
        mean = torch.nn.utils.parameters_to_vector(gradients)
        manager.allreduce(mean).wait()
        if manager.should_commit():
            torch.nn.utils.vector_to_parameters(mean, gradients)
            if worker.clip():
                worker.update()
            if slot == 0 and worker.time_is_up():
                return worker.write_result(manager.batches_committed(), worker.elapsed())


SYSTEMS = {"grapevine": train_with_grapevine, "torchrun": train_with_torchrun, "torchft": train_with_torchft}

if __name__ == "__main__":
    torch.set_num_threads(1)
    fields = json.loads(sys.argv[1])
    SYSTEMS[fields["system"]](Plan(**{**fields, "faults": tuple(Fault(*fault) for fault in fields["faults"])}))
