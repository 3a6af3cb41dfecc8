#!/usr/bin/env python3
"""Grapevine beside what else one might take, on the same work, in turns, on this machine.

usage: ./dev bench peers [--mnist DIR] [--cifar10 DIR] [--json FILE] [--rounds N] [--seconds S] [CASE...]

Each case runs all programs at once, of which one works at a time: a round of each in turn, and again. Whole jobs are
begun anew in each of their JOB_ROUNDS rounds, and need a data set. The table has the medians, and from where to where
they went. A ratio above 1 means that Grapevine is better. What cannot run here is named and left out.
"""
import argparse
import contextlib
import functools
import importlib.metadata
import json
import os
import pathlib
import platform
import re
import select
import signal
import statistics
import subprocess
import sys
import tempfile

import peer_jobs

ROOT = pathlib.Path(__file__).resolve().parents[2]
WARM_UPS = 2
PATIENCE = 180  # seconds that a program has for one round
JOB_ROUNDS = 3
PCCL = "PCCL 1.0.0: its package for Linux needs Python 3.12, glibc 2.38 and a CUDA driver"


class Runner:
    """A program that awaits a line of input before each round and then prints its figures."""

    def __init__(self, name, *command):
        self.name = name
        self.rounds = []
        environment = {**os.environ, "OMP_WAIT_POLICY": "passive"}  # who waits leaves the cores to others
        self.errors = tempfile.TemporaryFile("w+")
        self.process = subprocess.Popen([str(word) for word in command], text=True, env=environment,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self.errors,
                                        start_new_session=True)

    def run(self):
        """False once it has failed."""
        try:
            self.process.stdin.write("\n")
            self.process.stdin.flush()
            waited = 0
            while not select.select([self.process.stdout], [], [], 1)[0]:
                waited += 1
                # It may have ended while what it has started holds its output open.
                if self.process.poll() is not None or waited == PATIENCE:
                    raise BrokenPipeError
            self.rounds.append([float(word) for word in self.process.stdout.readline().split()])
        except (BrokenPipeError, ValueError):
            self.rounds.append([])
        return bool(self.rounds[-1])

    def end(self):
        with contextlib.suppress(BrokenPipeError):  # it has failed with a line not yet read
            self.process.stdin.close()
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(10)
        with contextlib.suppress(ProcessLookupError):  # it hangs, or has left behind what it had started
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        self.errors.seek(0)
        return self.errors.read()

    def figures(self, column=0):
        return [figures[column] for figures in self.rounds if len(figures) > column]


class Job:
    """One whole job a round, as Runner's rounds; `measure` gives the figure of the one with a seed."""

    def __init__(self, name, measure):
        self.name = name
        self.measure = measure
        self.rounds = []
        self.said = ""

    def run(self):
        try:
            self.rounds.append([self.measure(seed=len(self.rounds) + 1)])
        except ChildProcessError as error:
            self.said = str(error)
        return not self.said

    def end(self):
        return self.said

    figures = Runner.figures


def training(options, model, batch, threads, precision="Float32"):
    name = f"training {model}, batch {batch}, {threads} thread{'s' * (threads > 1)}, {precision}"
    if precision == "BFloat16" and "avx512_bf16" not in cpu_flags():
        return leave_out(f"{name}: this processor has no instructions for it")
    work = ["--model", model, "--batch", batch, "--threads", threads, "--precision", precision, "--rounds", 1000,
            "--seconds", options.seconds]
    runners = [Runner("Grapevine", options.build / "tests/bench/learner_bench", "--paced", *work)]
    for way in () if options.alone else ("eager", "compiled"):
        for layout in "last", "first":
            runners.append(Runner(f"PyTorch {way}, channels {layout}", sys.executable,
                                  ROOT / "tests/bench/torch_learner.py", *work, "--paced", way, layout))
    compare(options, name, "samples/s", runners)


def exchange(options, mebibytes, transport, plain_tcp=False):
    ours = Runner("Grapevine", options.build / "tests/bench/exchange_bench", "--paced", "--rounds", 1000,
                  "--transport", transport, "--model", f"{mebibytes} MiB")
    peers = {} if options.alone else {"gloo all_reduce": "all_reduce", "gloo send_recv": "send_recv"}
    how = "through shared memory"
    if transport == "TCP":
        how = "over TCP"
        if not options.alone:
            peers["hivemind"] = "hivemind"
            leave_out(PCCL)
    runners = [ours] + [Runner(name, sys.executable, ROOT / "tests/bench/torch_exchange.py", "--way", way,
                               "--mebibytes", mebibytes) for name, way in peers.items()]
    compare(options, f"exchange of {mebibytes} MiB {how}", "ms", runners, plain_tcp)


def job(options, slowed, algorithm="ADPSGD"):
    name = f"ResNet-20 on CIFAR-10, 4 workers, {algorithm}{', one slowed ten times' * slowed}"
    if options.cifar10 is None:
        return leave_out(f"{name}: no --cifar10")
    compare(options, name, "samples/s", [
        Job("Grapevine", functools.partial(peer_jobs.grapevine_rate, options, slowed, algorithm=algorithm)),
        Job("PyTorch DDP", functools.partial(peer_jobs.torch_rate, options, slowed)),
        Job("PyTorch DDP compiled", functools.partial(peer_jobs.torch_rate, options, slowed, "--compiled")),
    ])


def accuracy(options):
    name = "LeNet-5 on MNIST, 4 workers, to 99 %"
    if options.mnist is None:
        return leave_out(f"{name}: no --mnist")
    compare(options, name, "s", [
        Job("Grapevine", functools.partial(peer_jobs.grapevine_seconds, options, 0.99)),
        Job("PyTorch DDP", functools.partial(peer_jobs.torch_seconds, options, 0.99)),
    ])


CASES = {
    "resnet20": lambda options: training(options, "resnet20", 32, 1),
    "resnet20-bfloat16": lambda options: training(options, "resnet20", 32, 1, "BFloat16"),
    "lenet5": lambda options: training(options, "lenet5", 64, 1),
    "resnet50": lambda options: training(options, "resnet50", 16, 2),
    "resnet50-bfloat16": lambda options: training(options, "resnet50", 16, 2, "BFloat16"),
    "exchange": lambda options: exchange(options, 100, "TCP"),
    "small-exchange": lambda options: exchange(options, 1, "TCP", plain_tcp=True),
    "memory": lambda options: exchange(options, 100, "Auto"),
    "small-memory": lambda options: exchange(options, 1, "Auto"),
    "job": lambda options: job(options, False),
    "slowed-job": lambda options: job(options, True),
    "allreduce-job": lambda options: job(options, False, "AllReduce"),
    "accuracy": accuracy,
}
rows = []


def leave_out(what):
    print(f"  left out: {what}", file=sys.stderr)


def compare(options, name, unit, runners, plain_tcp=False):
    """Measures the runners in turns, and compares the first one with each other.

    With `plain_tcp` it is also compared with the same bytes over one TCP connection, which it measures itself.
    """
    print(f"{name} ...", file=sys.stderr)
    whole = isinstance(runners[0], Job)
    warm_ups, rounds = (0, min(options.rounds, JOB_ROUNDS)) if whole else (WARM_UPS, options.rounds)
    try:
        for turn in range(warm_ups + rounds):
            for runner in list(runners):
                if not runner.run():
                    runners.remove(runner)
                    leave_out(f"{runner.name}: {(runner.end().strip().splitlines() or ['no figure'])[-1]}")
                elif turn < warm_ups:
                    runner.rounds.clear()
    finally:
        for runner in runners:
            runner.end()
    if not runners or runners[0].name != "Grapevine":
        sys.exit(f"{name}: Grapevine itself has failed")
    figures = runners[0].figures()
    ours = statistics.median(figures)
    own = {"name": name, "unit": unit, "ours": ours, "ours_from": min(figures), "ours_to": max(figures),
           "peer": None, "peer_value": None, "ratio": None}
    against = []
    peers = {peer.name: peer.figures() for peer in runners[1:]}
    if plain_tcp:
        peers["plain TCP"] = runners[0].figures(1)
    for peer, values in peers.items():
        theirs = statistics.median(values)
        ratio = ours / theirs if unit == "samples/s" else theirs / ours
        against.append({**own, "peer": peer, "peer_value": theirs, "ratio": ratio,
                        "peer_from": min(values), "peer_to": max(values)})
    rows.extend(against or [own])


def cpuinfo(field):
    """Of each core."""
    return re.findall(rf"{field}\s*: (.*)", pathlib.Path("/proc/cpuinfo").read_text())


def cpu_flags():
    """Empty on arm64, whose /proc/cpuinfo has no such field."""
    return " ".join(cpuinfo("flags")[:1]).split()


def machine():
    names = cpuinfo("model name")
    flags = cpu_flags()
    best = next((flag for flag in ("amx_bf16", "avx512_bf16", "avx512f", "avx2") if flag in flags), "none of AVX")
    return f"{len(names)} cores of {names[0] if names else platform.machine()} ({best})"


def versions():
    for package in "torch", "hivemind":
        try:
            yield f"{package} {importlib.metadata.version(package)}"
        except importlib.metadata.PackageNotFoundError:
            yield f"no {package}"


def report(options):
    print(f"{machine()}, {', '.join(versions())}, medians of {options.rounds} rounds in turns\n")
    print("| what | Grapevine | peer | its figure | ratio |\n|---|---|---|---|---|")
    for row in rows:
        ours = f"{row['ours']:.4g} {row['unit']} ({row['ours_from']:.4g} to {row['ours_to']:.4g})"
        if row["peer"] is None:
            print(f"| {row['name']} | {ours} | none | | |")
            continue
        print(f"| {row['name']} | {ours} | {row['peer']} | {row['peer_value']:.4g} "
              f"({row['peer_from']:.4g} to {row['peer_to']:.4g}) | {row['ratio']:.2f} |")
    if options.json:
        options.json.write_text(json.dumps(rows, indent=1) + "\n")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("cases", nargs="*", metavar="CASE", help=f"of {', '.join(CASES)}; all by default")
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--seconds", type=float, default=1, help="of a round of training")
    parser.add_argument("--mnist", type=pathlib.Path, help="folder of its four files")
    parser.add_argument("--cifar10", type=pathlib.Path, help="folder of its binary files")
    parser.add_argument("--json", type=pathlib.Path)
    parser.add_argument("--alone", action="store_true", help="without the peers, to see that it works")
    parser.add_argument("--build", type=pathlib.Path, default=ROOT / "build/release")
    parser.add_argument("--requirements", action="store_true", help="only print what the cases need beside PyTorch")
    options = parser.parse_args()
    if unknown := set(options.cases) - set(CASES):
        parser.error(f"no case {', '.join(sorted(unknown))}; there are {', '.join(CASES)}")
    if options.requirements:
        if {"exchange", "small-exchange"} & set(options.cases or CASES):
            print("hivemind==1.1.12")
        return
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # a job ends with the block that it is in
    try:
        for name in options.cases or CASES:
            CASES[name](options)
    finally:
        report(options)


if __name__ == "__main__":
    main()
