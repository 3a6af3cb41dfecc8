"""A small GPT learns the sources of Python's standard library, which are too large for it to memorise.
Other tasks (TASKS) learn the same text with another model or optimiser.

The same training runs in one process, under torchrun with DistributedDataParallel, and under `grapevine run`:

usage: learning_gpt.py TRAINING    the fields of Training as JSON; writes its results into the current folder
"""

import dataclasses
import functools
import itertools
import json
import math
import os
import pathlib
import subprocess
import sys
import sysconfig
import time
import types
from collections.abc import Callable, Iterable

import torch
import torch.nn.functional as F

import grapevine

BATCH, CONTEXT, WIDTH, HEADS, LAYERS, CHARACTERS = 8, 32, 64, 4, 2, 96
RATE = 0.003
HELD_OUT_SAMPLES = 4000
CURVE_POINTS = 20
UNTIMED_STEPS = 3  # the first ones allocate memory, and DDP arranges its buckets
TASKS = {"gpt": "GPT with AdamW", "muon": "GPT with Muon", "cnn": "CNN with BatchNorm and SGD",
         "sgd": "GPT with SGD without momentum", "defaults": "GPT with PyTorch's initialisation and AdamW's defaults"}

Curve = list[tuple[float, float]]  # seconds since the first step, and the held-out loss then


@dataclasses.dataclass(frozen=True)
class Training:
    workers: int
    steps: int  # for each worker, if all are equally fast
    seed: int
    sleep: float = 0.0  # seconds in each step, as if a GPU computed it
    slowdown: float = 1.0  # of the last worker
    curve: bool = False  # the result has the loss over time, too
    task: str = "gpt"
    step: float = 0.0  # instead of `sleep`: each step sleeps until it has taken so many seconds
    link_steps: float = 0.0  # while it trains, a worker's link needs so many such steps for the model in Delta3


class Block(torch.nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.qkv, self.out, self.up, self.down = (torch.nn.Linear(WIDTH * a, WIDTH * b, bias=False)
                                                  for a, b in ((1, 3), (1, 1), (1, 4), (4, 1)))

    def forward(self, x: torch.Tensor) -> torch.Tensor:
        q, k, v = self.qkv(F.layer_norm(x, (WIDTH,))).unflatten(2, (3, HEADS, -1)).permute(2, 0, 3, 1, 4)
        x = x + self.out(F.scaled_dot_product_attention(q, k, v, is_causal=True).transpose(1, 2).flatten(2))
        result: torch.Tensor = x + self.down(F.relu(self.up(F.layer_norm(x, (WIDTH,)))))
        return result


class Gpt(torch.nn.Module):
    def __init__(self, default_initialisation: bool = False) -> None:
        super().__init__()
        self.characters = torch.nn.Embedding(CHARACTERS, WIDTH)
        self.positions = torch.nn.Embedding(CONTEXT, WIDTH)
        self.blocks = torch.nn.Sequential(*(Block() for _ in range(LAYERS)))
        self.head = torch.nn.Linear(WIDTH, CHARACTERS, bias=False)
        if not default_initialisation:
            for weights in self.parameters():
                torch.nn.init.normal_(weights, std=0.05)

    def forward(self, samples: torch.Tensor) -> torch.Tensor:
        """The mean loss."""
        x = self.blocks(self.characters(samples[:, :-1]) + self.positions.weight)
        return F.cross_entropy(self.head(F.layer_norm(x, (WIDTH,))).flatten(0, 1), samples[:, 1:].flatten())


class Cnn(torch.nn.Module):
    """Each convolution sees only earlier characters."""

    def __init__(self) -> None:
        super().__init__()
        width = 3 * WIDTH // 2
        self.characters = torch.nn.Embedding(CHARACTERS, width)
        self.blocks = torch.nn.ModuleList(
            torch.nn.Sequential(torch.nn.ConstantPad1d((2, 0), 0.0), torch.nn.Conv1d(width, width, 3, bias=False),
                                torch.nn.BatchNorm1d(width), torch.nn.ReLU()) for _ in range(3))
        self.head = torch.nn.Linear(width, CHARACTERS)

    def forward(self, samples: torch.Tensor) -> torch.Tensor:
        """The mean loss."""
        x = self.characters(samples[:, :-1]).mT
        for block in self.blocks:
            x = x + block(x)
        return F.cross_entropy(self.head(x.mT).flatten(0, 1), samples[:, 1:].flatten())


def optimizers_for(task: str, model: Gpt | Cnn) -> list[torch.optim.Optimizer]:
    adamw = functools.partial(torch.optim.AdamW, lr=RATE, betas=(0.9, 0.95), weight_decay=0.1, fused=True)
    if task == "gpt":
        return [adamw(model.parameters())]
    if task == "defaults":
        return [torch.optim.AdamW(model.parameters(), fused=True)]
    if task == "muon":
        # It orthogonalises in bfloat16. On CPUs that emulate that type, this would take longer than a step's sleep.
        vars(sys.modules[torch.optim.Muon.step.__module__])["torch"] = types.SimpleNamespace(
            **{**vars(torch), "bfloat16": torch.float32})
        return [torch.optim.Muon(model.blocks.parameters(), lr=RATE, momentum=0.9, adjust_lr_fn="match_rms_adamw"),
                adamw([each for name, each in model.named_parameters() if not name.startswith("blocks.")])]
    rate, momentum = (0.2, 0.9) if task == "cnn" else (0.5, 0.0)
    return [torch.optim.SGD(model.parameters(), lr=rate, momentum=momentum, fused=True)]


@functools.cache
def text(held_out: bool) -> torch.Tensor:
    """Every twentieth block is held out."""
    files = sorted(pathlib.Path(sysconfig.get_path("stdlib")).glob("*.py"))
    data = torch.frombuffer(bytearray(b"".join(file.read_bytes() for file in files)), dtype=torch.uint8)
    blocks = (data.clamp(31, 126) - 31)[:len(data) // 4096 * 4096].view(-1, 4096)
    return blocks[(torch.arange(len(blocks)) % 20 == 0) == held_out].flatten()


def samples(count: int, seed: int, held_out: bool = False) -> torch.Tensor:
    source = text(held_out)
    starts = torch.randint(len(source) - CONTEXT, (count, 1), generator=torch.Generator().manual_seed(seed))
    return source[starts + torch.arange(CONTEXT + 1)].long()


@torch.no_grad()
def held_out_loss(model: Gpt | Cnn) -> float:
    model.eval()
    batches = samples(HELD_OUT_SAMPLES, 0, held_out=True).split(200)
    return sum(float(model(batch)) for batch in batches) / len(batches)


def rate_factor(step: float, steps: int) -> float:
    """A warm-up, then a cosine."""
    return min((step + 1) / (0.05 * steps), 0.5 + 0.5 * math.cos(math.pi * step / steps))


class Learner:
    """One process's part of a training."""

    def __init__(self, training: Training, rank: int = 0) -> None:
        torch.manual_seed(training.seed)
        self.model: Gpt | Cnn = Cnn() if training.task == "cnn" else Gpt(training.task == "defaults")
        self.optimizers = optimizers_for(training.task, self.model)
        self.schedules = [torch.optim.lr_scheduler.LambdaLR(each, lambda step: rate_factor(step, training.steps))
                          for each in self.optimizers]
        self.samples = samples(training.workers * training.steps * BATCH, training.seed)
        self.began, self._steps = 0.0, 0
        self._snapshots: list[tuple[float, dict[str, torch.Tensor]]] = []
        self._sleep = training.sleep * (training.slowdown if rank == training.workers - 1 else 1)
        self._step = training.step
        self._rank = rank
        self._step_seconds: list[float] = []
        self._snapshot_every = training.steps // CURVE_POINTS if training.curve and rank == 0 else 0

    def learn(self, batches: Iterable[torch.Tensor], forward: Callable[[torch.Tensor], torch.Tensor]) -> None:
        """Snapshots are evaluated afterwards, which costs the training no time."""
        woken = time.monotonic()
        self.began = self.began or woken  # a fast worker has a second pass
        snapshots, ends = self._snapshots, []
        for batch in batches:
            step = self._steps = self._steps + 1
            self.model.zero_grad()
            loss = forward(batch)
            time.sleep(max(self._sleep, woken + self._step - time.monotonic()))
            woken = time.monotonic()
            loss.backward()
            torch.nn.utils.clip_grad_norm_(self.model.parameters(), 1.0, foreach=True)
            for optimizer, schedule in zip(self.optimizers, self.schedules, strict=True):
                optimizer.step()
                schedule.step()
            if self._snapshot_every and step % self._snapshot_every == 0:
                snapshots.append((time.monotonic() - self.began,
                                  {name: value.clone() for name, value in self.model.state_dict().items()}))
            if step >= UNTIMED_STEPS:
                ends.append(time.monotonic())
        self._step_seconds += [after - before for before, after in itertools.pairwise(ends)]
        if self._snapshot_every:
            torch.save(snapshots, "snapshots.pt")

    def write_step_seconds(self) -> None:
        pathlib.Path(f"steps-{self._rank}.json").write_text(json.dumps(self._step_seconds))

    def write_result(self) -> None:
        seconds = time.monotonic() - self.began
        pathlib.Path("result.json").write_text(json.dumps({"seconds": seconds, "loss": held_out_loss(self.model)}))


def read_step_seconds(folder: pathlib.Path) -> list[float]:
    """Of all workers."""
    return [seconds for file in folder.glob("steps-*.json") for seconds in json.loads(file.read_text())]


def read_curve(folder: pathlib.Path) -> Curve:
    """Of the first worker's own model."""
    model, curve = Gpt(), []
    for seconds, weights in torch.load(folder / "snapshots.pt"):
        model.load_state_dict(weights)
        curve.append((seconds, held_out_loss(model)))
    return curve


def one_step_ahead(model: torch.nn.Module) -> Callable[[torch.Tensor], torch.Tensor]:
    """The model's forward pass at its weights plus their last update."""
    weights = dict(model.named_parameters())
    before = {name: each.detach().clone() for name, each in weights.items()}

    def forward(batch: torch.Tensor) -> torch.Tensor:
        ahead = {name: each + (each.detach() - before[name]) for name, each in weights.items()}
        before.update((name, each.detach().clone()) for name, each in weights.items())
        loss: torch.Tensor = torch.func.functional_call(model, ahead, batch)
        return loss

    return forward


def loss_in_one_process(training: Training, lookahead: bool = False) -> float:
    """With the batches of all workers at once, which is what DistributedDataParallel computes."""
    learner = Learner(training)
    learner.learn(learner.samples.split(training.workers * BATCH),
                  one_step_ahead(learner.model) if lookahead else learner.model)
    return held_out_loss(learner.model)


def train_by_ddp(training: Training) -> None:
    torch.distributed.init_process_group("gloo")
    rank = torch.distributed.get_rank()
    learner = Learner(training, rank)
    wrapped = torch.nn.parallel.DistributedDataParallel(learner.model, gradient_as_bucket_view=True)
    torch.distributed.barrier()
    learner.learn(learner.samples.split(BATCH)[rank::training.workers], wrapped)
    learner.write_step_seconds()
    if rank == 0:
        learner.write_result()
    torch.distributed.barrier()
    torch.distributed.destroy_process_group()


def limit_link(training: Training, model: torch.nn.Module, steps: float) -> None:
    """Limits all that this worker sends, in the network of thin.py. `steps`: for the model; 0: no limit."""
    if not training.link_steps:
        return
    bits = 3.03 * sum(each.numel() for each in model.parameters()) + 32 * sum(each.numel() for each in model.buffers())
    rate = bits / (steps * training.step) if steps else 1e9
    subprocess.run(f"tc qdisc replace dev eth0 root tbf rate {rate:.0f}bit burst 2kb latency 1s".split(), check=True)


def train_by_gossip(training: Training) -> None:
    slot = int(os.environ["GRAPEVINE_POD"].split("-")[-2])
    learner = Learner(training, slot)
    loader = grapevine.loader(learner.samples, batch_size=BATCH)
    grapevine.join(learner.model, learner.optimizers, *learner.schedules)
    limit_link(training, learner.model, training.link_steps)
    for _ in grapevine.epochs(1):
        learner.learn(loader, learner.model)
    learner.write_step_seconds()
    limit_link(training, learner.model, 0)  # the loss does not depend on how long the final average takes
    grapevine.finish()
    learner.write_result()


if __name__ == "__main__":
    torch.set_num_threads(1)
    (train_by_gossip if "GRAPEVINE_POD" in os.environ else train_by_ddp)(Training(**json.loads(sys.argv[1])))
