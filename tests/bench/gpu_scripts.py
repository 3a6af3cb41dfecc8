"""The section `scripts` of gpu.py: PyTorch scripts whose model is on the GPU."""

import json
import pathlib
import re
import statistics
import sys
import tempfile
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from gpu import Bench

ROOT = pathlib.Path(__file__).resolve().parents[2]
SCRIPTS = ROOT / "tests/python/scripts"
LARGE_MODEL = ROOT / "tests/bench/gpu_large_model.py"
HOST_AHEAD = ROOT / "tests/bench/gpu_host_ahead.py"
FILES = (*(f"tests/bench/gpu_{name}.py" for name in ("scripts", "large_model", "host_ahead", "meter")),
         "tests/bench/pytorch.py", "tests/bench/pytorch_workload.py",
         "tests/python/buffer_test.py", "tests/python/single.py",
         *(f"tests/python/scripts/{name}.py"
           for name in ("digits", "cuda_task", "cuda_loop", "cuda_trainer", "cuda_lightning")),
         "python/grapevine", "worker/builtin/dataset/digits_samples.inc")
# What each is called, its script, the libraries that it needs, and its environment.
LOOPS: tuple[tuple[str, str, str, dict[str, str]], ...] = (
    ("digits", "digits.py", "torch", {}),
    ("a plain loop", "cuda_loop.py", "torch", {}),
    ("a plain loop under torch.cuda._sanitizer", "cuda_loop.py", "torch", {"TORCH_CUDA_SANITIZER": "1"}),
    ("the Trainer", "cuda_trainer.py", "transformers, accelerate", {}),
    ("Lightning", "cuda_lightning.py", "lightning", {}))
MOST_STOP_MS = 10  # adding and copying 0.5 GB within a GPU moves 2.5 GB
MOST_STEPS_BETWEEN = 3  # hand-overs, with a host that can run 100 steps ahead
MOST_STEP_ERROR = 0.1  # of the time of a step as the package believes it
NEVER = 10**6  # steps between hand-overs

# Starts one of our programs with its own libraries. A script's Python, which it may start, is to find other ones.
STARTER = """\
#!/bin/sh
for word; do
  shift
  set -- "$@" "$word"
  [ "$word" != -- ] || set -- "$@" env -u LD_LIBRARY_PATH
done
LD_LIBRARY_PATH='{libraries}' exec '{program}' "$@"
"""


class Scripts:
    def __init__(self, bench: Bench, folder: str) -> None:
        """`folder`: for temporary files."""
        self.bench, self.folder = bench, folder
        for name in "grapevine", "grapevine-worker":
            starter = pathlib.Path(folder, name)
            starter.write_text(STARTER.format(libraries=bench.libraries, program=bench.options.programs / name))
            starter.chmod(0o755)
        self.environment = {"DEVICE": "cuda", "GRAPEVINE_PROGRAMS": folder,
                            "GRAPEVINE_WORKER": f"{folder}/grapevine-worker",
                            "PYTHONPATH": f"{ROOT / 'python'}:{ROOT / 'tests/python'}"}

    def python(self, share: float, *arguments: object) -> tuple[int | str, str]:
        return self.bench.run(share, sys.executable, *arguments, **self.environment)

    def two_workers(self, share: float, *script: object, **environment: str) -> Any:
        return self.bench.grapevine(share, "--workers", 2, "--", "env", "-u", "LD_LIBRARY_PATH", sys.executable,
                                    *script, **self.environment, **environment)

    def shared_buffer(self) -> None:
        status, said = self.python(0.1, ROOT / "tests/python/buffer_test.py")
        self.bench.note("weights to and from the GPU", f"exit status {status}", "0, none skipped",
                        status == 0 and "skipped" not in said)
        if status != 0:
            self.bench.say(said.strip()[-2000:])

    def loops(self) -> None:
        for name, script, libraries, environment in LOOPS:
            if libraries != "torch" and self.python(0.1, "-c", f"import {libraries}")[0] != 0:
                self.bench.say(f"  {name} is left out: it needs {libraries}")
                continue
            report = self.two_workers(0.2, SCRIPTS / script, TRAINED=tempfile.mkdtemp(dir=self.folder), **environment)
            if report:
                accuracy, exchanges = report["accuracy"], report["exchanges"]["completed"]
                self.bench.note(f"{name}, 2 workers", f"accuracy {accuracy:.4f} after {exchanges} exchanges",
                                ">= 0.9 after some", accuracy >= 0.9 and exchanges > 0)

    def large_model(self) -> None:
        found = self.bench.lines(0.2, sys.executable, LARGE_MODEL, "stop", **self.environment)
        if not found:
            self.bench.note("124 M parameters: a hand-over stops training", "none", "some", False)
        for line in found:
            name = f"124 M parameters, {line['way']}, steps of {line['step_ms']:.0f} ms: a hand-over"
            bar = (f"<= {MOST_STOP_MS}", line["stop_ms"] <= MOST_STOP_MS) if line["way"] == "side stream" else ()
            self.bench.note(f"{name} stops training, ms", round(line["stop_ms"], 1), *bar)
            self.bench.note(f"{name} makes the step longer, ms", round(line["longer_ms"], 1))
        self.hand_overs("124 M parameters", 0.35, LARGE_MODEL, "train")

    def host_ahead(self) -> None:
        self.hand_overs("a host that can run 100 steps ahead", 0.2, HOST_AHEAD, "--steps", 600,
                        most_between=MOST_STEPS_BETWEEN)

    def measure(self, share: float, *script: object) -> dict[str, float]:
        """The figures of gpu_meter.py, as means of two workers. Empty if the job has failed."""
        with tempfile.NamedTemporaryFile("r", dir=self.folder) as results:
            if not (report := self.two_workers(share, *script, "--results", results.name)):
                return {}
            workers = [json.loads(line) for line in results]
        # Each worker makes half of the steps, and takes part in every exchange.
        return {"steps_between_exchanges": report["samples"] / 2 / max(report["exchanges"]["completed"], 1),
                **{name: statistics.fmean(each[name] for each in workers) for name in workers[0]}}

    def hand_overs(self, name: str, share: float, *script: object, most_between: int | None = None) -> None:
        """Compares a job with one that has no hand-overs, whose steps have the true time."""
        plain, job = self.measure(share, *script, "--every", NEVER), self.measure(share, *script)
        if not (plain and job):
            return
        name, true, between = f"{name}, 2 workers", plain["step_ms"], job["steps_between"]
        self.bench.note(f"{name}: a step as the package believes it, and truly, ms",
                        f"{job['believed_ms']:.1f}, {true:.1f}", f"within {MOST_STEP_ERROR:.0%}",
                        abs(job["believed_ms"] / true - 1) <= MOST_STEP_ERROR)
        bar = (f"<= {most_between}", between <= most_between) if most_between else ()
        self.bench.note(f"{name}: steps between hand-overs", f"{between:.2f}, planned {job['planned_steps']:g}", *bar)
        self.bench.note(f"{name}: steps between exchanges", round(job["steps_between_exchanges"], 2))
        self.bench.note(f"{name}: a hand-over's cost as the package believes it, and truly, ms",
                        f"{job['stop_ms']:.1f}, {(job['step_ms'] - true) * between:.1f}")
        self.bench.note(f"{name}: hand-overs make steps longer by", f"{job['step_ms'] / true - 1:.1%}")

    def speed(self) -> None:
        status, said = self.python(1, ROOT / "tests/bench/pytorch.py", "speed")
        for workload, share in re.findall(r"^(.*): ([\d.]+) of the plain script's", said, re.MULTILINE):
            self.bench.note(f"{workload}: with gossip, of the plain script's samples/s", share, ">= 0.97",
                            float(share) >= 0.97)
        if status != 0:
            self.bench.say(f"  exit status {status}: {said.strip()[-2000:]}")


def run(bench: Bench) -> None:
    with tempfile.TemporaryDirectory() as folder:
        scripts = Scripts(bench, folder)
        scripts.shared_buffer()
        scripts.loops()
        scripts.host_ahead()
        scripts.large_model()
        scripts.speed()
