"""The sections of the check for the built-in models, with the programs that are built with CUDA."""

import json
import os
import pathlib
import re
import sys
import tempfile
import time
from typing import Any, NamedTuple

from runner import PROGRAMS, ROOT, WHEEL, Runner

CONFORMANCE, LEARNER = "conformance_backend_cuda_test", "learner_bench"
NO_SEARCH = {"GRAPEVINE_CUDNN_HEURISTICS": "1"}  # of plans for convolutions, which would be timed too
JOB = {"apiVersion": "grapevine.dev/v1alpha1", "kind": "TrainingJob", "metadata": {"name": "check"}}
PROCESSES = 8  # for the conformance tests, most of whose time is the CPU's


class Speed(NamedTuple):
    model: str
    batch: int
    precision: str
    goals: dict[str, float]  # as multiples of PyTorch's eager speed, and of its best one

    def __str__(self) -> str:
        return f"{self.model}, batch {self.batch}, {self.precision}"


SPEEDS = (Speed("resnet50", 256, "BFloat16", {"best": 1.15}),
          Speed("resnet20", 128, "BFloat16", {"eager": 3, "best": 1.3}),
          Speed("resnet20", 128, "TensorFloat32", {"eager": 3, "best": 1.3}))

HOLDER = """\
import time
import torch

free, _ = torch.cuda.mem_get_info()
memory = torch.empty(free - 3 * 10**9, dtype=torch.uint8, device="cuda")
print("held", flush=True)
time.sleep(1000)
"""


def program(name: str) -> list[object]:
    """Its command, with the libraries of the wheel, and CUDA's from where PyTorch has them."""
    cuda = [each for folder in sys.path for each in pathlib.Path(folder).glob("nvidia/*/lib")]
    folders = [WHEEL / "lib", *cuda, *filter(None, [os.environ.get("LD_LIBRARY_PATH")])]
    return ["env", f"LD_LIBRARY_PATH={':'.join(map(str, folders))}", PROGRAMS / name]


def device_of(runner: Runner) -> str:
    return "CPU" if runner.rehearses else "GPU"


def work_of(runner: Runner, model: str, batch: int, precision: str) -> list[object]:
    return ["--model", model, "--batch", batch, "--device", device_of(runner), "--precision", precision]


def job(runner: Runner, name: str, share: float, spec: dict[str, Any], *options: object, lost: int = 0) -> Any:
    spec["training"] |= {"device": device_of(runner), "precision": "BFloat16"}
    with tempfile.TemporaryDirectory() as name_of_folder:
        folder = pathlib.Path(name_of_folder)
        (folder / "job.yaml").write_text(json.dumps({**JOB, "spec": spec}))
        return runner.job(name, share, program("grapevine"), "job.yaml", *options, folder=folder, lost=lost,
                          GRAPEVINE_THREADS=str(max(1, len(os.sched_getaffinity(0)) // 4)), **NO_SEARCH)


def trains(runner: Runner) -> None:
    """Real images, while one of the workers is killed."""
    name = "mlp learns the digits, 3 workers, one killed"
    spec = {"training": {"model": "mlp", "dataset": {"name": "digits"}, "epochs": 100},
            "workers": {"replicas": 3, "minReplicas": 3}}
    if report := job(runner, name, 1, spec, "--events", "30%:kill=1", lost=1):
        exchanges = report["exchanges"]["completed"]
        runner.note(name, f"accuracy {report['accuracy']:.4f} after {exchanges} exchanges", ">= 0.95, replaced",
                    report["accuracy"] >= 0.95 and exchanges > 0 and report["members"]["joined"] == 4)


def conformance(runner: Runner) -> None:
    """In several processes, since a failure of the GPU ends the one that met it; another goes on after it."""
    command = program(CONFORMANCE)
    suite, tests = "", []
    for line in runner.run(0.5, *command, "--gtest_list_tests")[1].splitlines():
        name = line.partition("#")[0].strip()
        if line.startswith("  "):
            tests.append(suite + name)
        else:
            suite = name
    ends: dict[str, str] = {}
    waiting = [tests[i::PROCESSES] for i in range(PROCESSES)]
    while any(waiting) and runner.left() > 1:
        begun = [(share, runner.start(*command, f"--gtest_filter={':'.join(share)}")) for share in waiting if share]
        waiting = []
        for share, (process, output) in begun:
            status, said = runner.finish(process, output, runner.left())
            for end, test in re.findall(r"^\[ +(OK|SKIPPED|FAILED) +\] ([^\s,]+).* ms\)$", said, re.MULTILINE):
                ends[test] = end
            if left := [test for test in share if test not in ends]:
                ends[left[0]] = f"ended its process ({status})"
                waiting.append(left[1:])
            if status != 0:
                runner.say(re.sub(r"^\[ +(OK|RUN) .*\n", "", said, flags=re.MULTILINE)[-3000:])
    kinds = list(ends.values())
    counts = ", ".join(f"{kinds.count(end)} {end}" for end in sorted(set(kinds)))
    runner.note("conformance tests", f"{counts or 'none'} of {len(tests)}", "all OK",
                len(kinds) == len(tests) > 0 and set(kinds) <= ({"OK", "SKIPPED"} if runner.rehearses else {"OK"}))


def own_speed(runner: Runner, share: float, speed: Speed) -> float:
    """Samples/s; 0 if it has failed."""
    if not (found := runner.lines(share, *program(LEARNER), *work_of(runner, *speed[:3]), "--rounds", 3)):
        runner.note(f"{speed}, samples/s", "none", "some", False)
        return 0
    runner.note(f"{speed}, samples/s", found[0]["samples_per_second"])
    runner.note(f"{speed}, seconds to the first step", found[0]["seconds_to_first_step"])
    return float(found[0]["samples_per_second"])


def speeds(runner: Runner) -> None:
    for speed in [Speed("resnet20", 2, "Float32", {})] if runner.rehearses else SPEEDS:
        own_speed(runner, 0.7, speed)


def pytorch(runner: Runner) -> None:
    """The same speeds, beside PyTorch's."""
    for share, speed in zip((0.5, 0.6, 1), SPEEDS, strict=True):
        own, rates = own_speed(runner, 0.2, speed), {}
        for line in runner.lines(share, sys.executable, ROOT / "tests/bench/torch_learner.py",
                                 *work_of(runner, *speed[:3]), "--rounds", 2, "--ways", "graphs", "eager", "compiled"):
            runner.note(f"{speed}, samples/s: PyTorch {line['way']}", line.get("samples_per_second", line.get("error")))
            if "samples_per_second" in line:
                rates[line["way"]] = line["samples_per_second"]
                rates["best"] = max(rates.values())
        for way in speed.goals.keys() & rates.keys():
            runner.note(f"{speed}: times PyTorch's {way}", round(own / rates[way], 2), f">= {speed.goals[way]}",
                        own >= speed.goals[way] * rates[way], goal=True)


def gossip(runner: Runner) -> None:
    model, shape, batch = ("resnet20", [3, 32, 32], 2) if runner.rehearses else ("resnet50", [3, 224, 224], 128)
    rates = []
    for share, exchanges in (0.5, 0), (1, 1):
        name = f"{model}, 2 workers, {exchanges} exchanges in a step, samples/s"
        spec = {"training": {"model": model, "batchSize": batch, "epochs": 2,
                             "dataset": {"name": "synthetic", "shape": shape, "samples": 156 * batch}},
                "exchange": {"perStep": exchanges}, "workers": {"replicas": 2, "minReplicas": 2}}
        if not (report := job(runner, name, share, spec)):
            return
        rates.append(report["samples_per_second"])
        runner.note(name, round(rates[-1]))
    runner.note("with exchanges, compared with none", round(rates[1] / rates[0], 3), ">= 0.95",
                rates[1] >= 0.95 * rates[0], goal=True)


def exchange(runner: Runner) -> None:
    transports = ("Auto", "TCP") if runner.rehearses else ("Auto", "TCP", "NCCL")
    for left, transport in zip(range(len(transports), 0, -1), transports, strict=True):
        status, said = runner.run(1 / left, *program("exchange_bench"), "--device", device_of(runner),
                                  "--transport", transport, "--rounds", 5, "--model", "100 MiB",
                                  NCCL_SOCKET_IFNAME="lo", NCCL_IB_DISABLE="1")  # two processes on one GPU
        name = f"exchange of 100 MiB, {transport}, ms"
        if found := re.search(r"exchange ([\d.]+) ms", said):
            runner.note(name, float(found[1]))
        else:
            runner.note(name, "none", "some", False)
            runner.say(f"  exit status {status}: {said.strip()[-1000:]}")


def accuracy(runner: Runner) -> None:
    reached = []
    for share, workers in (0.6, 4), (1, 1):
        name = f"resnet20, CIFAR-10, 30 epochs, {workers} workers"
        with tempfile.TemporaryDirectory() as folder:
            report = runner.job(name, share, program("grapevine"), ROOT / "examples/cifar10-resnet20.yaml",
                                "--dataset-path", runner.dataset, "--workers", workers, "--set", "training.device=GPU",
                                "--set", "training.precision=BFloat16", "--set", "training.epochs=30",
                                "--set", "training.learningRateSchedule.milestones=[15, 25]",
                                "--set", "checkpoint.path=checkpoints", folder=pathlib.Path(folder))
        if not report:
            return
        reached.append(report["accuracy"])
        runner.note(name, f"{reached[-1]:.4f} in {report['seconds']:.0f} s", ">= 0.87", reached[-1] >= 0.87)
    runner.note("4 workers, less 1", round(reached[0] - reached[1], 4), ">= -0.01", reached[0] >= reached[1] - 0.01)


def memory(runner: Runner) -> None:
    """PyTorch leaves 3 GB. A batch that does not fit there is no failure of the GPU."""
    holder, output = runner.start(sys.executable, "-c", HOLDER)
    try:
        while b"held" not in os.pread(output.fileno(), 1 << 16, 0):
            if holder.poll() is not None or runner.left() <= 1:
                raise RuntimeError("PyTorch could not take the GPU's memory")
            time.sleep(0.1)
        for batch in 256, 64, 48, 32, 24, 16:  # until one fits
            status, said = runner.run(1, *program(LEARNER), *work_of(runner, "resnet50", batch, "BFloat16"),
                                      "--rounds", 1, "--seconds", 0.1, folder=ROOT, **NO_SEARCH)
            refused = status == 1 and said.strip() != ""
            runner.note(f"resnet50, batch {batch}, in 3 GB", f"exit status {status}: {said.strip()[-300:]}",
                        "1, and why" if batch == 256 else "0, or 1 and why", refused or (status == 0 and batch < 256))
            if not refused or runner.left() < 4:
                break
    finally:
        runner.finish(holder, output, 0)


def sanitizer(runner: Runner) -> None:
    """Of our own kernels; the others take too long."""
    for share, tool in (0.5, "memcheck"), (1, "racecheck"):
        status, said = runner.run(share, "compute-sanitizer", "--tool", tool, "--error-exitcode", 9,
                                  "--target-processes", "all", "--kernel-name", "kns=Run", *program(CONFORMANCE),
                                  "--gtest_brief=1", "--gtest_filter=Gpu/BackendConformance.Normalisations*:*.Pooling*",
                                  folder=ROOT, **NO_SEARCH)
        found = re.findall(r"(?:ERROR|RACECHECK) SUMMARY: (.*)", said)
        runner.note(f"compute-sanitizer {tool}", found[0] if found else "no summary", "nothing",
                    status == 0 and bool(found))
        if status != 0:
            runner.say(f"  exit status {status}: {said.strip()[-2000:]}")
