#!/usr/bin/env python3
"""Measures what faults cost a job: workers that are killed, that hang, and that compute wrong values.

usage: ./dev bench storm [PART...] [OPTIONS]    all parts when none is named, which takes about 25 minutes

  compare   goodput and final loss with a fault every 15 s, beside torchrun with checkpoints and beside torchft
  single    one fault in one worker: how much does the loss rise, and is that worker named?
  overhead  samples/s of a healthy job with and without failurePolicy.rejectLargeUpdates

Goodput is a job's useful samples per second, divided by those of the same system without faults. All jobs train the GPT
of `./dev bench learning` (storm_gpt.py). Except in `overhead`, its steps sleep, as if a GPU computed them.
"""

import argparse
import contextlib
import dataclasses
import json
import math
import os
import pathlib
import shutil
import signal
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

import learning
import storm_gpt
from learning_gpt import BATCH
from storm_gpt import Fault, Plan

# torchft 0.2.0 imports a class that the latest opentelemetry-sdk no longer has.
REQUIREMENTS = ["torchft==0.2.0", "opentelemetry-sdk==1.39.0"]
RESTARTS = 1000
GRACE_SECONDS = 90  # for start-up, restarts and the end; a job that needs longer has failed
SINGLE_SLEEP = 0.02
SHORTEST_STEP = 0.001

SCENARIOS = {"kills": ["kill"], "mixed": ["kill", "large-step", "hang-step", "nan"]}
REASONS = {  # for each single fault, those that are right
    "nan": {"NotFinite"},
    "large-step": {"UpdateRejected"},
    "noise": {"UpdateRejected", "UpdatesTooLarge"},
    "hang-loader": {"Stalled"},
    "hang-step": {"Stalled"},
    "hang-evaluation": {"Stalled"},
}


class Result(NamedTuple):
    rate: float = 0  # useful samples/s, if the plan has `seconds`
    loss: float = math.nan
    victims: Sequence[str] = ()
    unhealthy: Sequence[dict[str, Any]] = ()  # from the report of `grapevine run`
    failure: str = ""
    in_parts: float = 0  # the share of the hand-overs

    def __str__(self) -> str:
        named = "".join(f"; {each['pod']} {each['reason']} ({each['state']})" for each in self.unhealthy)
        parts = f"; {self.in_parts:.0%} of the hand-overs were parts" if self.in_parts else ""
        return f"FAILED: {self.failure}" if self.failure else f"loss {self.loss:.4f}{named}{parts}"


class Job:
    """The processes of one job. They run in its folder, and their output goes to the file `log` there."""

    def __init__(self, plan: Plan, folder: pathlib.Path) -> None:
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        self.plan, self.folder = plan, folder
        self.script = [storm_gpt.__file__, json.dumps(dataclasses.asdict(plan))]
        self._deadline = time.monotonic() + GRACE_SECONDS + (plan.seconds or plan.steps * learning.SLEEP)
        self._processes: list[subprocess.Popen[bytes]] = []

    def start(self, command: Sequence[object], **environment: str) -> subprocess.Popen[bytes]:
        environment |= {"GRAPEVINE_WORKER": str(learning.PROGRAMS / "grapevine-worker"), "OMP_NUM_THREADS": "1"}
        with open(self.folder / "log", "a") as log:
            self._processes.append(subprocess.Popen([str(word) for word in command], cwd=self.folder, stdout=log,
                                                    stderr=log, stdin=subprocess.DEVNULL, env=os.environ | environment))
        return self._processes[-1]

    def polls(self) -> Iterator[None]:
        while time.monotonic() < self._deadline:
            yield
            time.sleep(0.05)
        raise ChildProcessError("it did not end")

    def peer_result(self) -> Result | None:
        link = self.folder / "result"
        return Result(**json.loads(os.readlink(link))) if link.is_symlink() else None

    def close(self) -> None:
        for process in self._processes:
            process.terminate()  # torchrun then ends its ranks
        for process in self._processes:
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(10)
            process.kill()
            process.wait()


def run_grapevine(job: Job, settings: Sequence[str]) -> Result:
    stall = [f"failurePolicy.stallSeconds={job.plan.stall_seconds}"] if job.plan.stall_seconds else []
    launcher = learning.grapevine_run(job.plan.workers, [f"failurePolicy.maxRestarts={RESTARTS}", *stall, *settings])
    process = job.start([*launcher, sys.executable, *job.script])
    if status := next(process.returncode for _ in job.polls() if process.poll() is not None):
        raise ChildProcessError(f"exit status {status}")
    report = json.loads((job.folder / "report.json").read_text())
    samples = (job.folder / "useful").stat().st_size * BATCH
    hand_overs = (job.folder / "hand-overs").read_text()
    return Result(samples / job.plan.seconds if job.plan.seconds else 0,
                  math.nan if report["loss"] is None else report["loss"], unhealthy=report.get("unhealthy_workers", ()),
                  in_parts=hand_overs.count("p") / len(hand_overs))


def run_torchrun(job: Job) -> Result:
    process = job.start([sys.executable, "-m", "torch.distributed.run", "--standalone", "--local-addr", "127.0.0.1",
                         "--nproc-per-node", job.plan.workers, "--max-restarts", RESTARTS, *job.script])
    next(None for _ in job.polls() if job.peer_result() or process.poll() is not None)
    if result := job.peer_result():
        return result
    raise ChildProcessError(f"exit status {process.returncode}")


def run_torchft(job: Job) -> Result:
    """A worker that has ended is restarted at once. The defaults of the two timeouts are much longer."""
    from torchft.coordination import LighthouseServer

    lighthouse = LighthouseServer(bind="127.0.0.1:0", min_replicas=1, join_timeout_ms=500, quorum_tick_ms=10,
                                  heartbeat_timeout_ms=1000)
    address = f"http://127.0.0.1:{lighthouse.address().rpartition(':')[2]}"
    workers: dict[int, subprocess.Popen[bytes]] = {}
    polls = job.polls()
    try:
        while not (result := job.peer_result()):
            for slot in range(job.plan.workers):
                if slot not in workers or workers[slot].poll() is not None:
                    workers[slot] = job.start([sys.executable, *job.script], REPLICA_GROUP_ID=str(slot),
                                              TORCHFT_LIGHTHOUSE=address)
            next(polls)
        return result
    finally:
        lighthouse.shutdown()


def train(options: argparse.Namespace, name: str, plan: Plan, *settings: str) -> Result:
    with contextlib.closing(Job(plan, options.results / name)) as job:
        try:
            if plan.system == "grapevine":
                result = run_grapevine(job, [*settings, *options.set])
            else:
                result = run_torchrun(job) if plan.system == "torchrun" else run_torchft(job)
        except ChildProcessError as error:
            result = Result(failure=f"{error}; see {job.folder / 'log'}")
    return result._replace(victims=storm_gpt.victims(job.folder))


def schedule(kinds: Sequence[str], seconds: float, interval: float, workers: int) -> tuple[Fault, ...]:
    """One fault early in each interval, so that the recovery is measured too. The last worker has the first."""
    return tuple(Fault(kinds[number % len(kinds)], (number + 0.2) * interval / seconds, (-1 - number) % workers)
                 for number in range(math.ceil(seconds / interval - 0.2)))


def goodput(result: Result, undisturbed: Result) -> float:
    """No sample was useful if the final model is not finite."""
    return result.rate / undisturbed.rate if math.isfinite(result.loss) else 0


def why_torchft_does_not_run() -> str:
    os.environ.setdefault("RUST_LOG", "error")
    try:
        import torchft  # noqa: F401
    except ImportError as error:
        return str(error)
    return ""


def measure_compare(options: argparse.Namespace) -> None:
    steps = math.ceil((options.seconds + GRACE_SECONDS) / learning.SLEEP)
    for system in options.systems:
        if system == "torchft" and (reason := why_torchft_does_not_run()):
            print(f"torchft: left out: {reason}")
            continue
        plan = Plan(system, options.workers, steps, options.seeds[0], learning.SLEEP, options.seconds,
                    options.stall_seconds)
        undisturbed = train(options, f"{system}-undisturbed", plan)
        print(f"{system}, undisturbed: {undisturbed.rate:.1f} samples/s; {undisturbed}")
        for scenario in options.scenarios if undisturbed.rate else ():
            faults = schedule(SCENARIOS[scenario], options.seconds, options.interval, options.workers)
            result = train(options, f"{system}-{scenario}", dataclasses.replace(plan, faults=faults))
            print(f"{system}, {scenario}: goodput {goodput(result, undisturbed):.3f}; {result.rate:.1f} samples/s; "
                  f"{len(result.victims)} of {len(faults)} faults happened; {result}")


def is_named(kind: str, result: Result) -> bool:
    """Whether the report has the worker with the fault, with a right reason, and no other worker."""
    return ({each["pod"] for each in result.unhealthy} == set(result.victims)
            and any(each["reason"] in REASONS[kind] for each in result.unhealthy))


def measure_single(options: argparse.Namespace) -> None:
    def train_seeds(kind: str) -> tuple[list[Result], float]:
        results = []
        for number, seed in enumerate(options.seeds):
            slot = None if kind == "hang-evaluation" else number % options.workers
            plan = Plan("grapevine", options.workers, options.steps, seed, SINGLE_SLEEP,
                        stall_seconds=options.stall_seconds if kind.startswith("hang") else 0,
                        faults=(Fault(kind, 0.5, slot),) if kind in REASONS else (), padding=int(options.padding))
            results.append(train(options, f"{kind}-{seed}", plan))
            missing = "; the fault did not happen" if plan.faults and not results[-1].victims else ""
            print(f"  {kind}, seed {seed}: {results[-1]}{missing}")
        return results, statistics.mean(result.loss for result in results)

    results, undisturbed = train_seeds("undisturbed")
    named = sum(len(result.unhealthy) for result in results)
    print(f"undisturbed: loss {undisturbed:.4f}; {named} workers named")
    for kind in options.faults:
        results, loss = train_seeds(kind)
        named = sum(is_named(kind, result) for result in results)
        print(f"{kind}: loss {loss:.4f} ({100 * (loss / undisturbed - 1):+.1f} %); named in {named} of "
              f"{len(results)} jobs")


def measure_overhead(options: argparse.Namespace) -> None:
    """With 2 workers, so that each has a core. The order within a pair alternates, which cancels a steady drift."""
    seconds = options.overhead_seconds
    plan = Plan("grapevine", 2, math.ceil(seconds / SHORTEST_STEP), options.seeds[0], 0, seconds)
    costs = []
    for pair in range(options.pairs):
        rates = {}
        for value in ("false", "true") if pair % 2 else ("true", "false"):
            result = train(options, f"overhead-{value}-{pair}", plan, f"failurePolicy.rejectLargeUpdates={value}")
            print(f"  rejectLargeUpdates={value}: {result.rate:.0f} samples/s; {result}")
            rates[value] = result.rate or math.nan
        costs.append(100 * (1 - rates["true"] / rates["false"]))
    if any(math.isnan(cost) for cost in costs):
        print("overhead: FAILED: a job has no result")
        return
    cost = statistics.mean(costs)
    error = statistics.stdev(costs) / math.sqrt(len(costs)) if len(costs) > 1 else math.inf
    print(f"overhead: {cost:+.1f} % of the samples/s, standard error {error:.1f}")


PARTS = {"compare": measure_compare, "single": measure_single, "overhead": measure_overhead}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter,
                                     usage=argparse.SUPPRESS)
    parser.add_argument("parts", nargs="*", help=argparse.SUPPRESS)
    parser.add_argument("--workers", type=int, default=4, help="`overhead` always has 2")
    parser.add_argument("--seeds", type=int, nargs="+", default=[1, 2, 3], help="all but `single` take the first")
    parser.add_argument("--stall-seconds", type=int, default=5, help="after which a hung worker is replaced")
    parser.add_argument("--set", action="append", default=[], metavar="PATH=VALUE", help="as for grapevine run")
    parser.add_argument("--results", type=pathlib.Path, default=learning.ROOT / "build/storm", metavar="FOLDER",
                        help="gets a folder with the logs of each job")
    parser.add_argument("--requirements", action="store_true", help="only print what the parts need beside PyTorch")
    compare = parser.add_argument_group("compare")
    compare.add_argument("--systems", nargs="+", choices=storm_gpt.SYSTEMS, default=list(storm_gpt.SYSTEMS))
    compare.add_argument("--scenarios", nargs="+", choices=SCENARIOS, default=list(SCENARIOS))
    compare.add_argument("--seconds", type=float, default=60, help="for which each job trains")
    compare.add_argument("--interval", type=float, default=15, help="seconds from one fault to the next")
    single = parser.add_argument_group("single")
    single.add_argument("--faults", nargs="+", choices=REASONS, default=list(REASONS))
    single.add_argument("--steps", type=int, default=300, help="of each worker")
    single.add_argument("--padding", type=float, default=0, metavar="WEIGHTS",
                        help="adds unused weights to the model; with 12e6 it is handed over in parts")
    overhead = parser.add_argument_group("overhead")
    overhead.add_argument("--pairs", type=int, default=4, help="of jobs, one with and one without the check")
    overhead.add_argument("--overhead-seconds", type=float, default=10, help="for which each job trains")
    options = parser.parse_args()
    if unknown := [part for part in options.parts if part not in PARTS]:
        parser.error(f"no part {unknown[0]!r}; there are {', '.join(PARTS)}")
    for name in "workers", "stall_seconds", "seconds", "interval", "steps", "pairs", "overhead_seconds":
        if (value := getattr(options, name)) <= 0:
            parser.error(f"--{name.replace('_', '-')} must be positive, got {value}")
    parts = options.parts or list(PARTS)
    if options.requirements:
        if "compare" in parts and "torchft" in options.systems:
            print(*REQUIREMENTS, sep="\n")
        return
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # by way of Job.close
    for part in parts:
        PARTS[part](options)


if __name__ == "__main__":
    main()
