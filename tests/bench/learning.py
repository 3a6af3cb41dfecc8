#!/usr/bin/env python3
"""Measures whether more workers reach the same loss sooner, beside PyTorch's DistributedDataParallel (DDP).

usage: ./dev bench learning [PART...] [OPTIONS]    all parts when none is named, which takes over two hours

  gpt       effective workers for a small GPT that trains from scratch (learning_gpt.py), with nothing set
  time      its wall time to DDP's final loss, beside torchrun: 4 equal workers, and one of them slower
  links     effective workers of 4 with nothing set, on links on which the model takes k steps; needs unshare, ip and tc
  settings  the GPT's effective workers with short encodings and rare exchanges
  finetune  effective workers for distilgpt2 with LoRA (examples/pytorch/finetune.py); downloads that model
  memory    the peak memory of 2 workers that train all of distilgpt2 and write checkpoints, beside torchrun's
  exit      the time from the last step of those workers to the exit, beside torchrun's

Effective workers are the DDP processes that reach the same loss in as many steps each. Their number is interpolated in
its logarithm. The GPT's steps sleep, as if a GPU computed them, so that a few cores do not limit eight workers.
"""

import argparse
import concurrent.futures
import dataclasses
import functools
import itertools
import json
import math
import os
import pathlib
import re
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from typing import Any, NamedTuple

import torch

import finetune_task as task
import learning_gpt
import memory
import thin
from effective import effective_workers
from learning_gpt import Curve, Training

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROGRAMS = pathlib.Path(os.environ.get("GRAPEVINE_PROGRAMS", ROOT / "build/release")).resolve()
SLEEP = 0.1
TIMED_WORKERS = LINK_WORKERS = 4
MORE_STEPS = 1.25  # from one run to the next, until one reaches DDP's loss
MOST_RUNS = 4
MEMORY_WORKERS, CHECKPOINT_SECONDS = 2, 10


class Result(NamedTuple):
    loss: float
    seconds: float  # from the first step to the final model
    step_seconds: float  # the mean of all workers, without the start and the final average
    curve: Curve
    report: dict[str, Any]  # of `grapevine run`


def run(command: Sequence[object], folder: pathlib.Path, **environment: str) -> str:
    """Returns what the command and its workers have printed."""
    ended = subprocess.run([str(word) for word in command], cwd=folder, text=True, stdin=subprocess.DEVNULL,
                           stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                           env={**os.environ, "GRAPEVINE_WORKER": str(PROGRAMS / "grapevine-worker"), **environment})
    output = ended.stdout + "".join(log.read_text() for log in folder.glob("checkpoints/*/logs/*"))
    if ended.returncode != 0:
        sys.exit(f"{command}: exit status {ended.returncode}\n{output}")
    return output


def grapevine_run(workers: int, settings: Sequence[str]) -> list[object]:
    return [PROGRAMS / "grapevine", "run", "--workers", workers, "--report", "report.json",
            *(word for setting in settings for word in ("--set", setting)), "--"]


def train_gpt(training: Training, launcher: Sequence[object], **environment: str) -> Result:
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        run([*launcher, learning_gpt.__file__, json.dumps(dataclasses.asdict(training))], folder, **environment)
        result, report = json.loads((folder / "result.json").read_text()), folder / "report.json"
        curve = [*learning_gpt.read_curve(folder), (result["seconds"], result["loss"])] if training.curve else []
        return Result(result["loss"], result["seconds"], statistics.mean(learning_gpt.read_step_seconds(folder)), curve,
                      json.loads(report.read_text()) if report.exists() else {})


def by_gossip(training: Training, *settings: str) -> Result:
    command = grapevine_run(training.workers, settings)
    if not training.link_steps:
        return train_gpt(training, [*command, sys.executable])
    return train_gpt(training, [*thin.IN_NETWORK, *command, *thin.IN_MEMBER, sys.executable],
                     **thin.network(training.workers, 0))


def torchrun(processes: int) -> list[object]:
    return [sys.executable, "-m", "torch.distributed.run", "--standalone", "--nproc-per-node", processes]


@functools.cache
def gpt_ddp_loss(steps: int, seed: int, workers: int, task: str) -> float:
    return learning_gpt.loss_in_one_process(Training(workers, steps, seed, task=task))


def gpt_effective_workers(training: Training, loss: float) -> float:
    ddp_loss = functools.partial(gpt_ddp_loss, training.steps, training.seed, task=training.task)
    return effective_workers(loss, ddp_loss, training.workers)


def measure_gpt(options: argparse.Namespace) -> None:
    for name, workers in itertools.product(options.tasks or ["gpt"], options.workers):
        title = f"{learning_gpt.TASKS[name]}, {workers} workers"
        found = []
        for seed in options.seeds:
            training = Training(workers, options.steps, seed, SLEEP, task=name)
            result = by_gossip(training, *options.set)
            found.append(gpt_effective_workers(training, result.loss))
            exchanges = 2 * result.report["exchanges"]["completed"] / (workers * options.steps)
            print(f"{title}, seed {seed}: loss {result.loss:.4f}, DDP "
                  f"{gpt_ddp_loss(options.steps, seed, workers, task=name):.4f}; {found[-1]:.2f} effective workers; "
                  f"{exchanges:.1f} exchanges in a worker's step of {result.seconds / options.steps:.3f} s")
        print(f"{title}: {statistics.mean(found):.2f} effective workers")


def time_to(loss: float, training: Training, settings: Sequence[str]) -> tuple[float, Result]:
    """The time of a whole training that ends at this loss, and the result of `training` as it is.

    The time is interpolated between two trainings, each with the whole schedule of the learning rate.
    """
    results = []
    for _ in range(MOST_RUNS):
        results.append(result := by_gossip(training, *settings))
        print(f"  Grapevine, {training.workers} x {training.steps} steps: loss {result.loss:.4f} after "
              f"{result.seconds:.0f} s, with steps of {result.step_seconds:.3f} s")
        if result.loss <= loss:
            if len(results) == 1:
                return result.seconds, result
            before = results[-2]
            share = (before.loss - loss) / (before.loss - result.loss)
            return before.seconds * (result.seconds / before.seconds) ** share, results[0]
        training = dataclasses.replace(training, steps=round(training.steps * MORE_STEPS))
    return math.inf, results[0]


def measure_time(options: argparse.Namespace) -> None:
    curves = {}
    for slowdown in options.slowdowns:
        title = f"{TIMED_WORKERS} " + ("equal workers" if slowdown == 1 else f"workers, one {slowdown:g} times as slow")
        training = Training(TIMED_WORKERS, options.steps, options.seeds[0], SLEEP, slowdown, curve=bool(options.plot))
        ddp = train_gpt(training, torchrun(training.workers))
        print(f"GPT, {title}\n  DDP: loss {ddp.loss:.4f} after {ddp.seconds:.0f} s")
        seconds, gossip = time_to(ddp.loss, training, options.set)
        print(f"  that loss after {seconds:.0f} s: {seconds / ddp.seconds:.2f} times DDP's time, "
              f"{ddp.seconds / seconds:.2f} times as soon")
        curves[slowdown] = title, ddp.curve, gossip.curve
    if options.plot:
        import learning_plot

        learning_plot.draw_time([curves[slowdown] for slowdown in sorted(curves)], options.plot)


def measure_links(options: argparse.Namespace) -> None:
    def each_effective(trainings: Sequence[Training], losses: Sequence[float]) -> list[float]:
        return [gpt_effective_workers(*pair) for pair in zip(trainings, losses, strict=True)]

    def effective(trainings: Sequence[Training], losses: Sequence[float]) -> str:
        found = each_effective(trainings, losses)
        return (f"loss {statistics.mean(losses):.4f}; {statistics.mean(found):.2f} effective workers "
                f"({', '.join(f'{each:.2f}' for each in found)})")

    plotted: dict[str, dict[float, list[float]]] = {}
    for name in options.tasks or ["gpt", "muon", "cnn"]:
        title = learning_gpt.TASKS[name]
        trainings = [Training(LINK_WORKERS, options.steps, seed, task=name) for seed in options.seeds]
        control = [learning_gpt.loss_in_one_process(each, lookahead=True) for each in trainings]
        print(f"{title}, DDP with a lookahead of one step: {effective(trainings, control)}")
        for k in options.link_steps:
            results = [by_gossip(dataclasses.replace(each, step=options.step_seconds, link_steps=k), *options.set)
                       for each in trainings]
            losses = [each.loss for each in results]
            print(f"{title}, k = {k:g}: {effective(trainings, losses)}; "
                  f"steps of {statistics.mean(each.seconds for each in results) / options.steps:.3f} s")
            plotted.setdefault(title, {})[k] = each_effective(trainings, losses)
    if options.plot and "time" not in options.parts:
        import learning_plot

        learning_plot.draw_links(plotted, LINK_WORKERS, options.plot)


def measure_settings(options: argparse.Namespace) -> None:
    def measure(title: str, *settings: str) -> None:
        training = Training(max(options.workers), options.steps, options.seeds[0], SLEEP)
        result = by_gossip(training, *settings, *options.set)
        sent = sum(each["bytes_sent"] for each in result.report["per_member"]) / (training.workers * training.steps)
        print(f"GPT, {training.workers} workers, {title}: loss {result.loss:.4f}; "
              f"{gpt_effective_workers(training, result.loss):.2f} effective workers; {sent / 1000:.1f} kB in a "
              f"worker's step of {result.seconds / training.steps:.3f} s; {result.report['exchange']}")

    def fixed(encoding: str, every: int) -> list[str]:  # shared memory would ignore the encoding
        return ["exchange.transport=GRPC", f"exchange.encoding={encoding}", f"exchange.everySteps={every}"]

    for encoding in ("Float32", "Delta4", "Delta3"):
        measure(f"{encoding} in each step", *fixed(encoding, 1))
    for every in (10, 40):
        measure(f"Delta3 every {every} steps", *fixed("Delta3", every))


def finetune_loss(launcher: Sequence[object], batch: int, epochs: float, seed: int) -> float:
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        (folder / "text").write_text(task.text(task.BATCHES * task.BATCH * task.BLOCK))
        output = run([*launcher, ROOT / "examples/pytorch/finetune.py", "--model", task.MODEL, "--text", "text",
                      "--block", task.BLOCK, "--per_device_train_batch_size", batch, "--num_train_epochs", epochs,
                      "--seed", seed, "--eval_strategy", "no", "--save_strategy", "no", "--disable_tqdm", "1"], folder)
    return math.log(float(re.findall(r"perplexity on the held-out text: (\S+)", output)[-1]))


def measure_finetune(options: argparse.Namespace) -> None:
    """Each worker makes some 40 steps, so that 4 workers make one epoch."""

    def mean_loss(launcher: Sequence[object], batch: int, workers: int) -> float:
        losses = [finetune_loss(launcher, batch, workers / 4, seed) for seed in options.seeds]
        print(f"  losses by seed: {', '.join(f'{each:.4f}' for each in losses)}")
        return statistics.mean(losses)

    @functools.cache
    def ddp_loss(workers: int) -> float:
        return mean_loss([sys.executable], workers * task.BATCH, workers)

    for workers in options.workers:
        for settings in ([], ["script.learningRateScaling=Linear"]) if workers == 4 else ([],):
            launcher = [*grapevine_run(workers, [*settings, *options.set]), sys.executable, "-m", "grapevine"]
            loss = mean_loss(launcher, task.BATCH, workers)
            # More processes hardly lower DDP's loss here, so an extrapolation would give any number.
            effective = (f"more than {workers}" if loss < ddp_loss(workers)
                         else f"{effective_workers(loss, ddp_loss, workers):.1f}")
            title = " ".join(settings) or "nothing set"
            print(f"LoRA, {workers} workers, {title}: loss {loss:.4f}, DDP "
                  f"{ddp_loss(workers):.4f}; {effective} effective workers")


def peak_memory(launcher: Sequence[object], options: argparse.Namespace) -> tuple[int, int]:
    """Its bytes, and the checkpoints that a job has written after its first step, with the final one."""
    with tempfile.TemporaryDirectory() as name, concurrent.futures.ThreadPoolExecutor() as threads:
        folder = pathlib.Path(name).resolve()
        meter, peak, checkpoints = memory.Meter(folder), 0, set[pathlib.Path]()
        running = threads.submit(run, [*launcher, ROOT / "tests/bench/memory_workload.py", options.memory_model,
                                       options.memory_steps], folder, OMP_NUM_THREADS="1")
        while concurrent.futures.wait([running], timeout=0.05).not_done:
            peak = max(peak, meter.bytes())
            checkpoints.update(folder.glob("checkpoints/*/*[1-9]*.safetensors"))
        running.result()
        return peak, len(checkpoints)


def measure_memory(options: argparse.Namespace) -> None:
    ddp, _ = peak_memory(torchrun(MEMORY_WORKERS), options)
    job = grapevine_run(MEMORY_WORKERS, [f"checkpoint.everySeconds={CHECKPOINT_SECONDS}", *options.set])
    gossip, checkpoints = peak_memory([*job, sys.executable, "-m", "grapevine"], options)
    print(f"{options.memory_model} in full, {MEMORY_WORKERS} workers: a peak of {gossip >> 20} MiB, with {checkpoints} "
          f"checkpoints of the job; torchrun has {ddp >> 20} MiB; {gossip / ddp:.3f} times as much")
    if checkpoints < 2:
        sys.exit("the job has written no checkpoint while it trained; raise --memory-steps")


def seconds_after_last_step(launcher: Sequence[object], options: argparse.Namespace) -> float:
    with tempfile.TemporaryDirectory() as name:
        run([*launcher, ROOT / "tests/bench/memory_workload.py", options.memory_model, options.memory_steps],
            pathlib.Path(name), OMP_NUM_THREADS="1")
        return time.time() - pathlib.Path(name, "stepped").stat().st_mtime


def measure_exit(options: argparse.Namespace) -> None:
    job = [*grapevine_run(MEMORY_WORKERS, options.set), sys.executable, "-m", "grapevine"]
    for _ in range(3):
        ddp, gossip = (seconds_after_last_step(each, options) for each in (torchrun(MEMORY_WORKERS), job))
        print(f"from the last step to the exit: {gossip:.1f} s; torchrun needs {ddp:.1f} s; {gossip / ddp:.2f} times")


PARTS = {"gpt": measure_gpt, "time": measure_time, "links": measure_links, "settings": measure_settings,
         "finetune": measure_finetune, "memory": measure_memory, "exit": measure_exit}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter,
                                     usage=argparse.SUPPRESS)
    parser.add_argument("parts", nargs="*", help=argparse.SUPPRESS)
    parser.add_argument("--workers", type=int, nargs="+", default=[8, 4, 2], help="`settings` takes the most")
    parser.add_argument("--seeds", type=int, nargs="+", default=[1, 2, 3], help="`time` and `settings` take the first")
    parser.add_argument("--tasks", nargs="+", choices=learning_gpt.TASKS,
                        help="for `gpt` (default: gpt) and `links` (default: gpt muon cnn)")
    parser.add_argument("--link-steps", type=float, nargs="+", default=[1, 4, 16, 64], metavar="K", help="for `links`")
    parser.add_argument("--steps", type=int, default=800, help="of each worker with the GPT")
    parser.add_argument("--step-seconds", type=float, default=SLEEP, help="for `links`")
    parser.add_argument("--memory-model", default=task.MODEL, metavar="NAME", help="on the model hub, or a folder")
    parser.add_argument("--memory-steps", type=int, default=40, help="of each worker, for `memory` and `exit`")
    parser.add_argument("--slowdowns", type=float, nargs="+", default=[1, 2, 10], help="of one worker, for `time`")
    parser.add_argument("--set", action="append", default=[], metavar="PATH=VALUE", help="as for grapevine run")
    parser.add_argument("--plot", type=pathlib.Path, metavar="FILE", help="draws `time` if it runs, or else `links`")
    options = parser.parse_args()
    if unknown := [part for part in options.parts if part not in PARTS]:
        parser.error(f"no part {unknown[0]!r}; there are {', '.join(PARTS)}")
    if options.steps <= learning_gpt.UNTIMED_STEPS:
        parser.error(f"--steps must be more than {learning_gpt.UNTIMED_STEPS}, got {options.steps}")
    options.parts = options.parts or list(PARTS)
    torch.set_num_threads(1)
    for part in options.parts:
        PARTS[part](options)


if __name__ == "__main__":
    main()
