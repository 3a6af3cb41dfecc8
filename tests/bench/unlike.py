#!/usr/bin/env python3
"""Measures members of different sizes: several ranks, batches of their own, a large model.

usage: ./dev bench unlike [loss] [speed] [memory]   all when none is named

`memory` needs 18 GiB. A size is KIND:RANKS:BATCH, as in tests/python/scripts/sizes.py.
"""

import contextlib
import json
import os
import pathlib
import signal
import statistics
import struct
import subprocess
import sys
import tempfile
import time

import memory

ROOT = pathlib.Path(__file__).parents[2]
GRAPEVINE = ROOT / "build/release/grapevine"
WORKLOAD = pathlib.Path(__file__).with_name("unlike_workload.py")
SIZES = ROOT / "tests/python/scripts/sizes.py"
SEEDS = (1, 2, 3)
EQUAL, UNLIKE = ["plain:1:56"] * 3, ["plain:1:8", "plain:1:32", "plain:1:128"]
TURNS, TURN_SECONDS = 20, 1.5


def after_next_step(files):
    """The samples and the time that each script writes down next."""
    before = [file.read_bytes() for file in files]
    while any(file.read_bytes() == old for file, old in zip(files, before, strict=True)):
        time.sleep(0.02)
    return [struct.unpack("dd", file.read_bytes()) for file in files]


class Run:
    """Members of these sizes: in a job, or else each by itself."""

    def __init__(self, sizes, job, *options, **variables):
        self._folder = tempfile.TemporaryDirectory()
        self.folder = pathlib.Path(self._folder.name)
        self.meter = memory.Meter(self.folder)
        self._ranks = sum(int(size.split(":")[1]) for size in sizes)
        environment = {**os.environ, "PYTHONPATH": str(ROOT / "python"), "OMP_NUM_THREADS": "1",
                       "GRAPEVINE_POD": "alone-0-0", **{name: str(value) for name, value in variables.items()}}
        commands = [[sys.executable, SIZES, size, WORKLOAD] for size in ([",".join(sizes)] if job else sizes)]
        if job:
            commands = [[GRAPEVINE, "run", "--workers", str(len(sizes)), "--report", "report.json", *options, "--",
                         *commands[0]]]
        with open(self.folder / "log", "w") as log:
            self.started = [subprocess.Popen(command, cwd=self.folder, env=environment, stdout=log, stderr=log)
                            for command in commands]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for process in memory.processes_in(self.folder):
            with contextlib.suppress(ProcessLookupError):
                os.kill(process, signal.SIGKILL)
        for process in self.started:
            process.wait()
        self._folder.cleanup()

    def check(self):
        """Whether it still runs."""
        if any(process.poll() for process in self.started):
            raise SystemExit((self.folder / "log").read_text())
        return any(process.poll() is None for process in self.started)

    def report(self):
        while self.check():
            time.sleep(0.1)
        return json.loads((self.folder / "report.json").read_text())

    def signal_scripts(self, number):
        """Waits until all train."""
        while len(files := sorted(self.folder.glob("*.samples"))) < self._ranks and self.check():
            time.sleep(0.1)
        for file in files:
            os.kill(int(file.stem), number)
        return files

    def take_turn(self):
        """Samples a second of all scripts, each from the end of one step to the end of a later one."""
        files = self.signal_scripts(signal.SIGCONT)
        counts = []
        for seconds in (0, TURN_SECONDS):
            time.sleep(seconds)
            counts.append(after_next_step(files))
        self.signal_scripts(signal.SIGSTOP)
        return sum((last[0] - first[0]) / (last[1] - first[1]) for first, last in zip(*counts, strict=True))


def mean_loss(sizes, optimizer):
    losses = []
    for seed in SEEDS:
        with Run(sizes, True, TASK="learn", SEED=seed, OPTIMIZER=optimizer) as run:
            losses.append(run.report()["loss"])
    print(f"  {' '.join(sizes)}, {optimizer}: test loss {' '.join(f'{each:.4f}' for each in losses)}", flush=True)
    return statistics.mean(losses)


def measure_loss():
    for sizes, others, optimizer in ((["fsdp:2:56", "plain:1:56"], ["plain:1:56"] * 2, "AdamW 0.003"),
                                     (UNLIKE, EQUAL, "AdamW 0.003"), (UNLIKE, EQUAL, "SGD 0.03"),
                                     (UNLIKE, EQUAL, "SGD 0.1"), (UNLIKE, EQUAL, "SGD 0.03 in proportion"),
                                     (UNLIKE, EQUAL, "SGD 0.1 in proportion")):
        more = 100 * (mean_loss(sizes, optimizer) / mean_loss(others, optimizer) - 1)
        print(f"{' '.join(sizes)}, {optimizer}: {more:+.2f} % loss against equal members", flush=True)


def ratio_of_speeds(one, other):
    """In turns: the median, the least and the most."""
    for run in (one, other):
        run.signal_scripts(signal.SIGSTOP)
    ratios = [one.take_turn() / other.take_turn() for _ in range(TURNS + 1)][1:]
    return f"{statistics.median(ratios):.3f} times the samples/s ({min(ratios):.2f} to {max(ratios):.2f})"


def measure_speed():
    for sizes in (["fsdp:2:32"], ["ddp:2:32"], UNLIKE):
        with Run(sizes, True, TASK="speed") as job, Run(sizes, False, TASK="speed") as alone:
            print(f"{' '.join(sizes)}: {ratio_of_speeds(job, alone)} of the same without a job", flush=True)


def measure_memory(millions=1000):
    found = []
    for job in (False, True):
        with Run(["plain:1:56"], job, TASK="large", MILLIONS=millions) as run:
            samples = []
            while run.check():
                samples.append(run.meter.bytes())
                time.sleep(0.2)
            # While it trains: what it has for the longest time.
            found.append((statistics.mode(round(each, -8) for each in samples), max(samples)))
    (alone, _), (usual, most) = found
    usual, most = ((each - alone) / millions / 1e6 for each in (usual, most))
    print(f"{millions} M parameters: {alone / 1e9:.1f} GB without a job; a member has {usual:.1f} more bytes for each, "
          f"and {most:.1f} while it writes a checkpoint")


if __name__ == "__main__":
    cases = {"loss": measure_loss, "speed": measure_speed, "memory": measure_memory}
    if set(sys.argv[1:]) - cases.keys():
        raise SystemExit(__doc__)
    for case in sys.argv[1:] or cases:
        cases[case]()
