"""Compares a program of programs/ in a job with the same program alone, or under DDP. See README.md.

usage: compare.py one|ddp|three NAME [--keep]
"""

import argparse
import collections
import itertools
import json
import math
import os
import pathlib
import re
import shutil
import statistics
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).absolute().parent
sys.path.append(str(HERE.parent / "python"))

from installed import write_entry_points  # noqa: E402

_NUMBER = re.compile(r"(-?\d+\.?\d*(?:e[-+]?\d+)?)")
_RELATIVE, _ABSOLUTE = 1e-3, 1e-4  # differences that count as rounding
_RANKS = 2
_LOSS_TOLERANCE = 0.1  # of the range of DDP's losses plus its last one


class Different(Exception):
    pass


def require(condition, text):
    if not condition:
        raise Different(text)


class Program:
    def __init__(self, name):
        self.file = HERE / "programs" / f"{name}.py"
        self._notes = collections.defaultdict(list)
        for key, value in re.findall(r"^# (set|warns|may warn|random): (.+)$", self.file.read_text(), re.M):
            self._notes[key].append(value)

    def __getitem__(self, key):
        """The values of the program's comments with this key."""
        return self._notes[key]


class Run:
    """One run of a program, in a folder of its own."""

    def __init__(self, program, folder, workers=0, passes=0, ranks=0, settings=(), asserts=True):
        """`workers`: 0 without a job. `ranks`: of torchrun. `passes`: see observe.py."""
        self._folder, self.records = folder, folder / "records"
        self.records.mkdir(parents=True)
        command = [sys.executable, HERE / "observe.py", program.file]
        if ranks:
            command[1:1] = ["-m", "torch.distributed.run", "--standalone", f"--nproc-per-node={ranks}"]
        if workers:
            settings = [f"failurePolicy.maxRestarts={int(passes > 0)}", *settings, *program["set"]]
            command = [pathlib.Path(os.environ["GRAPEVINE_PROGRAMS"]) / "grapevine", "run", "--workers", str(workers),
                       "--report", "report.json", *(f"--set={each}" for each in settings),
                       "--", sys.executable, "-m", "grapevine", *command[1:]]
        packages = f"{write_entry_points(folder / 'packages')}:{os.environ['PYTHONPATH']}"
        environment = {**os.environ, "RECORDS": str(self.records), "PASSES": str(passes), "PYTHONPATH": packages,
                       "OMP_NUM_THREADS": "1", "HF_HUB_OFFLINE": "1", "HF_HOME": str(folder / "cache"),
                       "WITHOUT_ASSERTS": "" if asserts else "1"}
        with open(folder / "output", "w") as output:
            status = subprocess.run(command, cwd=folder, env=environment, timeout=800, stdout=output,
                                    stderr=subprocess.STDOUT).returncode
        self.events = {file.stem: [json.loads(line) for line in file.read_text().splitlines()]
                       for file in sorted(self.records.glob("*.events"))}
        require(not (errors := self.values("error")), f"{folder.name}: the program has failed:\n" + "\n".join(errors))
        require(status == 0, f"{folder.name}: the exit status is {status}\n{self._logs()}")
        require(len(self.values("end")) == (ranks or 1),
                f"{folder.name}: the program must reach its end once\n{self._logs()}")
        self.report = json.loads((folder / "report.json").read_text()) if workers else {}

    def _logs(self):
        files = [self._folder / "output", *sorted(self._folder.glob("checkpoints/*/logs/*"))]
        return "".join(f"--- {file.name}\n{file.read_text()[-3000:]}" for file in files)

    def values(self, kind):
        return [value for events in self.events.values() for each, value in events if each == kind]

    def warnings(self):
        return {*self.values("warning"), *(each["reason"] for each in self.report.get("warnings", []))}

    def training(self):
        """The batches, steps and lines of the only worker, in their order."""
        (events,) = self.events.values()
        return [each for each in events if each[0] in ("batch", "step", "print")]


def are_close(one, other):
    """For numbers, lists of them, and lines with them."""
    if isinstance(one, str) and isinstance(other, str):
        one, other = ([float(part) if index % 2 else part for index, part in enumerate(_NUMBER.split(each))]
                      for each in (one, other))
        return len(one) == len(other) and one[::2] == other[::2] and are_close(one[1::2], other[1::2])
    if isinstance(one, list) and isinstance(other, list):
        return len(one) == len(other) and all(map(are_close, one, other))
    if isinstance(one, float) and isinstance(other, float) and not (one.is_integer() and other.is_integer()):
        return math.isclose(one, other, rel_tol=_RELATIVE, abs_tol=_ABSOLUTE) or math.isnan(one) and math.isnan(other)
    return one == other


def compare_training(alone, job, exactly):
    """Without `exactly`, only the learning rates and the order of batches, steps and lines must be equal."""
    expected, found = alone.training(), job.training()
    for number, (one, other) in enumerate(zip(expected, found, strict=False)):
        equal = one[0] == other[0] and (
            are_close([1e6 * rate for rate in one[1]], [1e6 * rate for rate in other[1]]) if one[0] == "step" else
            not exactly or are_close(one[1], other[1]))
        steps = sum(kind == "step" for kind, _ in expected[:number])
        require(equal, f"after {steps} steps, the program alone has {one}, but the job has {other}")
    require(len(expected) == len(found), f"only the program alone has {expected[len(found):][:5]}, and only the job "
                                         f"has {found[len(expected):][:5]}")


def compare_weights(alone, job):
    import torch

    expected, found = (torch.load(each.records / "weights.pt") for each in (alone, job))
    require(expected, "the program has trained no module")
    try:
        torch.testing.assert_close(found, expected, rtol=_RELATIVE, atol=_ABSOLUTE, equal_nan=True)
    except AssertionError as error:
        raise Different(f"the final weights differ: {error}") from None


def check_job(program, job, required):
    unexpected = job.warnings() - {*program["warns"], *program["may warn"]}
    if os.environ.get("COMPARISON_UNDER_LOAD"):
        unexpected.discard("RareExchanges")
    require(not unexpected, f"unexpected warnings: {sorted(unexpected)}")
    missing = set(required) - {each["reason"] for each in job.report.get("warnings", [])}
    require(not missing, f"the report lacks the warnings {sorted(missing)}")
    require(not job.report["diverged"], job.report["diverged"])
    require(not job.report["unhealthy_workers"], f"unhealthy workers: {job.report['unhealthy_workers']}")
    require(len(job.report["summary"]) == 5, f"the report has the summary {job.report['summary']}")


def counts(events, kinds):
    """The order of batches, steps and lines, with the rates and the whole numbers in the lines."""
    return [[kind, [float(f"{rate:.5g}") for rate in value] if kind == "step" else
             re.sub(r"-?\d*\.\d+(e[-+]?\d+)?|\d+e[-+]?\d+|nan", "X", value) if kind == "print" else None]
            for kind, value in events if kind in kinds]


def quarters(run):
    """The mean loss of all processes in each quarter of the training."""
    losses = [[value for kind, value in events if kind == "loss"] for events in run.events.values()]
    means = [statistics.fmean(each) for each in zip(*losses, strict=True)]
    return [statistics.fmean(means[each * len(means) // 4:(each + 1) * len(means) // 4]) for each in range(4)], means[0]


def compare_with_ddp(program, folder):
    """The program's own assertions are for the steps that it makes alone, so they do not run."""
    ddp = Run(program, folder / "ddp", ranks=_RANKS, asserts=False)
    job = Run(program, folder / "job", workers=_RANKS, settings=["script.evenShares=true"], asserts=False)
    check_job(program, job, required=[])
    for worker, events in job.events.items():
        kinds = ("batch", "step", "print") if ["end", None] in events else ("batch", "step")
        pairs = itertools.zip_longest(counts(ddp.events["0"], kinds), counts(events, kinds))
        for number, (one, other) in enumerate(pairs):
            require(one == other, f"event {number} of rank 0 is {one}, but that of worker {worker} is {other}")
    (expected, first), (found, _) = quarters(ddp), quarters(job)
    tolerance = _LOSS_TOLERANCE * (max(first, *expected) - min(first, *expected) + abs(expected[-1]))
    require(program["random"] or abs(found[-1] - expected[-1]) <= tolerance,
            f"the losses of the quarters are {expected} with DDP, but {found} in the job")


def compare(way, program, folder):
    if way == "ddp":
        return compare_with_ddp(program, folder)
    alone = Run(program, folder / "alone")
    require(not alone.warnings(), f"warnings outside a job: {sorted(alone.warnings())}")
    if way == "one":
        job = Run(program, folder / "job", workers=1)
        check_job(program, job, required=[])
        compare_training(alone, job, exactly=not program["random"])
        if not program["random"]:
            compare_weights(alone, job)
        return
    job = Run(program, folder / "job", workers=3, passes=len(alone.values("batch")),
              settings=["script.worldSize=1"])
    require((job.records / "killed").exists(), "the job has ended before its chief was killed")
    for worker in ("0-0", "1-0", "2-0"):
        require(any(kind == "step" for kind, _ in job.events[worker]), f"worker {worker} has made no step")
    check_job(program, job, required=program["warns"])


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("way", choices=["one", "ddp", "three"])
    parser.add_argument("name", help="of a file in programs/, without .py")
    parser.add_argument("--keep", action="store_true", help="keep the folder with the records and logs")
    options = parser.parse_args()
    folder = pathlib.Path(tempfile.mkdtemp(prefix=f"{options.name}-"))
    if options.keep:
        print(folder, flush=True)
    try:
        compare(options.way, Program(options.name), folder)
    except Different as error:
        sys.exit(f"{options.name}: {error}")
    finally:
        if not options.keep:
            shutil.rmtree(folder)


if __name__ == "__main__":
    main()
