#!/usr/bin/env python3
"""Checks and times everything that needs a GPU, on a machine that has one, in at most ten minutes.

usage: tests/bench/gpu.py [--dataset-path DIR] [--output DIR] [SECTION...]

after `./dev build cuda`. If the programs do not start, or fail, it ends at once. PyTorch, where it is installed, is
measured beside it. --dataset-path: CIFAR-10 in its binary form; without it the sections for accuracy are left out. A
section that does not end in its time is cut off and the next one begins, which may use what those before it have left.
All that is printed also goes to log.txt in --output as it comes, the table to results.json, and all that the programs
say to programs.txt.

For a machine that cannot build: `tests/bench/gpu.py --pack FILE.tar.xz [--add PATH...]` puts the programs and what
they need, but for CUDA, into one archive, with other files such as a data set. FILE belongs in a folder that git
ignores. If it cannot be sent together with the files of this working tree, at --most MiB a time, it comes in parts,
FILE.tar.xz.1 and so on, to be sent one by one. There, `cat FILE.tar.xz* | tar xJ` and run tests/bench/gpu.py in it.
CUDA's libraries are looked for in LD_LIBRARY_PATH and among Python's packages, where PyTorch has them.
"""
import argparse
import contextlib
import csv
import glob
import json
import os
import pathlib
import re
import signal
import site
import subprocess
import sys
import tarfile
import tempfile
import time
import traceback
from collections.abc import Iterator
from typing import Any

import faults
import gpu_scripts

ROOT = pathlib.Path(__file__).resolve().parents[2]
CONFORMANCE = "tests/conformance/conformance_backend_cuda_test"
LEARNER = "tests/bench/learner_bench"
PROGRAMS = ("grapevine", "grapevine-worker", LEARNER, "tests/bench/exchange_bench", CONFORMANCE)
FILES = ("tests/bench/gpu.py", "tests/bench/faults.py", "tests/bench/torch_learner.py", "examples", *gpu_scripts.FILES)
NOT_PACKED = re.compile(r"lib(cuda|cudnn|cublas|nccl|nvrtc)|lib(c|m|dl|rt|pthread|resolv|gcc_s|stdc\+\+)\.so|ld-linux")
CIFAR10 = "examples/cifar10-resnet20.yaml"
SYNTHETIC = """\
apiVersion: grapevine.dev/v1alpha1
kind: TrainingJob
metadata: {name: synthetic}
spec:
  training:
    model: resnet50
    dataset: {name: synthetic, shape: [3, 224, 224], samples: 19968}
    batchSize: 128
    device: GPU
    precision: BFloat16
  workers: {replicas: 2}
"""
RESNET50_BYTES = 4 * (25_557_032 + 53_120)  # weights, and what normalisation has seen
NO_SEARCH = {"GRAPEVINE_CUDNN_HEURISTICS": "1"}  # of plans for convolutions, which would be timed too
COLD_START = 25  # seconds more, where gigabytes of libraries have not been read since the machine began
PROCESSES = 8  # for the conformance tests, most of whose time is the CPU's
# Model, batch and precision of each speed, and how often PyTorch's must be reached: its eager one, and its best one.
SPEEDS = (("resnet50", 256, "BFloat16", {"best": 1.15}),
          ("resnet20", 128, "BFloat16", {"eager": 3, "best": 1.3}),
          ("resnet20", 128, "TensorFloat32", {"eager": 3, "best": 1.3}))

HOLDER = """\
import time
import torch

free, _ = torch.cuda.mem_get_info()
memory = torch.empty(free - 3 * 10**9, dtype=torch.uint8, device="cuda")
print("held", flush=True)
time.sleep(1000)
"""

# What the card can do, and what a step has to: of each convolution and linear layer three products, which read two
# operands and write one; of each normalisation eight passes over its output. What else there is could be fused.
ROOFLINE = """\
import json, sys
import torch
from torch import nn

sys.path.insert(0, sys.argv[1])
from torch_learner import MODELS

layers = []  # FLOP and bytes


def count(layer, inputs, output):
    x, y = inputs[0].numel(), output.numel()
    if isinstance(layer, nn.BatchNorm2d):
        layers.append((0, 2 * 8 * y))
        return
    weights = layer.weight.numel()
    products = 3 if layers else 2  # images have no gradient
    layers.extend([(2 * y * weights / len(layer.weight), 2 * (x + weights + y))] * products)


make, shape, _ = MODELS[sys.argv[2]]
with torch.device("meta"):
    model = make().eval()
    for layer in model.modules():
        if isinstance(layer, (nn.Conv2d, nn.Linear, nn.BatchNorm2d)):
            layer.register_forward_hook(count)
    model(torch.empty(int(sys.argv[3]), *shape))


def seconds(work, times=20):
    begin, end = (torch.cuda.Event(enable_timing=True) for _ in range(2))
    for i in range(times + 3):
        if i == 3:
            begin.record()
        work()
    end.record()
    end.synchronize()
    return begin.elapsed_time(end) / 1000 / times


a, b = torch.randn(2, 8192, 8192, device="cuda", dtype=torch.bfloat16)
flop_rate = 2 * 8192**3 / seconds(lambda: a @ b)
c, d = torch.randn(2, 2**29, device="cuda")
byte_rate = 2 * c.nbytes / seconds(lambda: d.copy_(c))
print(json.dumps({
    "flop_rate": flop_rate, "byte_rate": byte_rate,
    "flop": sum(flop for flop, _ in layers), "bytes": sum(size for _, size in layers),
    "least_seconds": sum(max(flop / flop_rate, size / byte_rate) for flop, size in layers)}))
"""


def work_of(model: str, batch: int, precision: str) -> list[object]:
    return ["--model", model, "--batch", batch, "--device", "GPU", "--precision", precision]


class Bench:
    def __init__(self, options: argparse.Namespace) -> None:
        self.options = options
        self.rows: list[dict[str, Any]] = []  # what, figure, bar, whether it holds (None: no bar)
        self.rates: dict[tuple[str, str], float] = {}  # samples/s of each model and precision
        self.ends = 0.0  # when the section is cut off
        libraries = [str(ROOT / "lib")]
        for packages in site.getsitepackages():
            libraries += glob.glob(f"{packages}/nvidia/*/lib")
        libraries.append(os.environ.get("LD_LIBRARY_PATH", ""))
        self.libraries = ":".join(filter(None, libraries))
        os.environ["GRAPEVINE_THREADS"] = str(max(1, (os.cpu_count() or 1) // 4))  # of each worker

    # --- output ---

    def write(self, name: str, text: str) -> None:
        if self.options.output:
            with open(self.options.output / name, "a") as file:
                file.write(text)

    def say(self, text: str) -> None:
        print(text, flush=True)
        self.write("log.txt", text + "\n")

    def note(self, what: str, figure: object, bar: str = "", holds: bool | None = None) -> None:
        self.rows.append({"what": what, "figure": figure, "bar": bar, "holds": holds})
        self.say(f"  {what}: {figure}" + (f" (bar {bar}: {'holds' if holds else 'MISSED'})" if bar else ""))
        if self.options.output:
            (self.options.output / "results.json").write_text(json.dumps(self.rows, indent=1) + "\n")

    # --- programs ---

    def left(self) -> float:
        return max(1.0, self.ends - time.monotonic())

    def start(self, *command: object, **environment: str) -> tuple[subprocess.Popen[str], Any]:
        said = tempfile.TemporaryFile("w+", errors="replace")
        return subprocess.Popen([str(word) for word in command], cwd=ROOT, start_new_session=True, text=True,
                                env=os.environ | environment, stdin=subprocess.DEVNULL, stdout=said,
                                stderr=subprocess.STDOUT), said

    def finish(self, process: subprocess.Popen[str], said: Any, seconds: float) -> tuple[int | str, str]:
        """The exit status and what was printed; the program is cut off after that time."""
        status: int | str = "cut off"
        with contextlib.suppress(subprocess.TimeoutExpired):
            status = process.wait(seconds)
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)  # and all that it has started
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(5)  # a driver may hold it for longer
        said.seek(0)
        text: str = said.read()
        said.close()
        self.write("programs.txt", f"=== {process.args!r}: exit status {status}\n{text}\n")
        return status, text

    def run(self, share: float, *command: object, **environment: str) -> tuple[int | str, str]:
        """Cut off after that share of the time that the section has left."""
        try:
            return self.finish(*self.start(*command, **environment), share * self.left())
        except OSError as error:
            return "none", str(error)

    def program(self, name: str) -> list[object]:
        """The command of one of ours, which alone is to find the libraries beside it."""
        return ["env", f"LD_LIBRARY_PATH={self.libraries}", self.options.programs / name]

    def lines(self, share: float, *command: object, **environment: str) -> list[dict[str, Any]]:
        """The lines of JSON that a benchmark printed."""
        status, said = self.run(share, *command, **environment)
        found = []
        for line in said.splitlines():
            with contextlib.suppress(json.JSONDecodeError):
                found += [json.loads(line)] if line.startswith("{") else []
        if not found:
            self.say(f"  exit status {status}: {said.strip()[-2000:]}")
        return found

    # --- sections ---

    def basics(self) -> None:
        """Ends it all if nothing can work. That the first start takes long is no failure."""
        self.ends += COLD_START
        _, said = self.run(0.2, "nvidia-smi", "--query-gpu=name,driver_version,memory.total", "--format=csv,noheader")
        self.note("device", said.strip())
        failed, late = [], []
        for name in PROGRAMS:
            _, said = self.run(0.2, *self.program(name)[:2], "ldd", self.options.programs / name)
            failed += [f"{name}: {line.strip()}" for line in said.splitlines() if "not found" in line]
        for model in ("mlp", "resnet20") if not failed else ():
            status, said = self.run(1, *self.program(LEARNER), *work_of(model, 32, "BFloat16"), "--rounds", 1,
                                    "--seconds", 0.2, **NO_SEARCH)
            if status == "cut off":
                late.append(f"{model}: not in time")
            elif status != 0:
                failed.append(f"{model}: exit status {status}: {said.strip()[-6000:]}")
            if status != 0:
                break
        self.note("programs start, and train", "; ".join(failed + late) or "yes", "yes", not (failed or late))
        if failed:
            sys.exit("nothing else can work")
        self.ends = max(self.ends - COLD_START, time.monotonic())  # the next section has its time all the same

    def speeds(self) -> None:
        for share, (model, batch, precision, _) in zip((0.5, 0.6, 1), SPEEDS, strict=True):
            found = self.lines(share, *self.program(LEARNER), *work_of(model, batch, precision), "--rounds", 3)
            name = f"{model}, batch {batch}, {precision}"
            if not found:
                self.note(f"{name}, samples/s", "none", "some", False)
                continue
            self.rates[model, precision] = found[0]["samples_per_second"]
            self.note(f"{name}, samples/s", found[0]["samples_per_second"])
            self.note(f"{name}: seconds to the first step", found[0]["seconds_to_first_step"])

    def conformance(self) -> None:
        """In several processes, since a failure of the card ends the one that met it; another goes on after it."""
        command = self.program(CONFORMANCE)
        suite, tests = "", []
        for line in self.run(0.2, *command, "--gtest_list_tests")[1].splitlines():
            name = line.partition("#")[0].strip()
            if line.startswith("  "):
                tests.append(suite + name)
            else:
                suite = name
        ends: dict[str, str] = {}
        waiting = [tests[i::PROCESSES] for i in range(PROCESSES)]
        while any(waiting) and self.left() > 1:
            begun = [(share, self.start(*command, f"--gtest_filter={':'.join(share)}")) for share in waiting if share]
            waiting = []
            for share, (process, output) in begun:
                status, said = self.finish(process, output, self.left())
                for end, test in re.findall(r"^\[ +(OK|SKIPPED|FAILED) +\] ([^\s,]+).* ms\)$", said, re.MULTILINE):
                    ends[test] = end
                left = [test for test in share if test not in ends]
                if left:
                    ends[left[0]] = f"ended its process ({status})"
                    waiting.append(left[1:])
                if status != 0:
                    self.say(re.sub(r"^\[ +(OK|RUN) .*\n", "", said, flags=re.MULTILINE)[-3000:])
        kinds = list(ends.values())
        counts = ", ".join(f"{kinds.count(end)} {end}" for end in sorted(set(kinds)))
        self.note("conformance", f"{counts or 'none'} of {len(tests)}", "all OK",
                  len(kinds) == len(tests) > 0 and set(kinds) == {"OK"})

    def kernels(self) -> None:
        """Of the first step, which nothing has recorded."""
        status, said = self.run(1, "ncu", "--csv", "--page", "raw", "--print-units", "base", "--clock-control", "none",
                                "--cache-control", "none", "--metrics", "gpu__time_duration.sum,dram__bytes.sum",
                                "--target-processes", "all", "--launch-count", 2000, "--kill", "yes",
                                *self.program(LEARNER), *work_of("resnet50", 256, "BFloat16"), **NO_SEARCH)
        kernels: dict[str, tuple[float, float, int]] = {}
        for row in csv.DictReader(line for line in said.splitlines() if line.startswith('"')):
            name = row["Kernel Name"]
            ours = re.search(r"Run(Body|Sums|Totals|Team)\b", name)
            if not row["ID"] or not (kernels or ours):
                continue  # units, and what comes before the step
            if ours:  # the functions that it is a part of
                name = " in ".join(dict.fromkeys(re.findall(r"&\(?(?:void )?(?:[\w() ]+::)*(\w+)", name)[::-1])) or name
            ms, gigabytes, count = kernels.get(name, (0.0, 0.0, 0))
            kernels[name] = (ms + float(row["gpu__time_duration.sum"].replace(",", "")) / 1e6,
                             gigabytes + float(row["dram__bytes.sum"].replace(",", "")) / 1e9, count + 1)
            if "ApplySgd" in name:
                break
        if not kernels:
            self.say(f"  ncu: exit status {status}: {said.strip()[-500:]}")
            return
        ms, gigabytes, count = (sum(column) for column in zip(*kernels.values(), strict=True))
        self.note("kernels of a step", f"{count} in {ms:.1f} ms, {gigabytes:.1f} GB")
        for name, (ms, gigabytes, count) in sorted(kernels.items(), key=lambda kernel: -kernel[1][0])[:12]:
            self.note(f"of them {name[:80]}", f"{count} in {ms:.1f} ms, {gigabytes / ms:.2f} TB/s")

    def kill(self) -> None:
        """One of 3 workers. The others must go on, and a new one must take its place."""
        if not os.path.exists("/dev/nvidiactl"):
            self.say("  left out: no GPU")  # the job would do without
            return
        self.options.grapevine = self.options.programs / "grapevine"
        signal.signal(signal.SIGALRM, lambda *_: sys.exit("cut off"))
        signal.alarm(int(self.left()))
        try:
            with self.own_libraries(), tempfile.TemporaryDirectory() as folder:
                try:
                    with faults.Run(self.options, pathlib.Path(folder), workers=3, events="15s:kill=1") as run:
                        self.watch(run)
                except SystemExit as end:
                    self.note("one of 3 workers killed", "see above", "the others go on", False)
                    self.say(str(end)[-3000:])
                    self.show_logs(pathlib.Path(folder))
        finally:
            signal.alarm(0)

    @contextlib.contextmanager
    def own_libraries(self) -> Iterator[None]:
        before = os.environ.get("LD_LIBRARY_PATH", "")
        os.environ["LD_LIBRARY_PATH"] = self.libraries
        try:
            yield
        finally:
            os.environ["LD_LIBRARY_PATH"] = before

    def watch(self, run: Any) -> None:  # until the replacement is at work
        run.start_up(3)
        killed, victim = run.hit()
        run.expect("the replacement", lambda: len(run.workers) > 3)
        new = run.workers[3]
        exchanged = run.expect("its first exchange", lambda: new.seen and new.seen[-1][1].get("peer_distance", 0) > 0)
        end = run.watch(3)
        others = [worker for worker in run.workers[:3] if worker is not victim]
        alive = sum(faults.stat_of(worker.pid)[:1] not in ([], ["Z"]) for worker in others)
        self.note("one of 3 workers killed: others alive", alive, "2", alive == 2)
        event = run.end()["events"][0]
        self.note("it was noticed after", f"{event['noticed_after']:.2f} s", "<= 1 s", event["noticed_after"] <= 1)
        for what, name in ("step", "steps_total"), ("exchange", faults.COMPLETED):
            # A passive member begins no exchange.
            lull = max(worker.lull(name, killed, end, if_none=end - killed if what == "step" else 0)
                       for worker in others)
            self.note(f"the others' longest time without a new {what}", f"{lull:.1f} s", "<= 10 s", lull <= 10)
        self.note("the replacement exchanged", f"{exchanged - new.started:.1f} s after its start")

    def grapevine(self, share: float, *arguments: object, **environment: str) -> Any:
        """The report of a run that succeeded, in which no worker should have died."""
        with tempfile.TemporaryDirectory() as folder:
            file_of_report = pathlib.Path(folder) / "report.json"
            status, said = self.run(share, *self.program("grapevine"), "run", "--report", file_of_report, "--set",
                                    f"checkpoint.path={folder}", *arguments, **environment)
            report = json.loads(file_of_report.read_text()) if status == 0 else None
            if report is None or report["members"]["lost"] > 0:
                lost = report["members"]["lost"] if report else "?"
                self.note("grapevine run", f"exit status {status}, {lost} workers lost", "0, 0", False)
                self.say(said.strip()[-3000:])
                self.show_logs(pathlib.Path(folder))
            return report

    def show_logs(self, folder: pathlib.Path) -> None:
        for log in sorted(folder.glob("*/logs/*.log")):
            text = log.read_text(errors="replace")
            self.write("programs.txt", f"=== {log.name}\n{text}\n")
            self.say(f"  {log.name}:\n{text.strip()[-1000:]}")

    def gossip(self) -> None:
        reports = {}
        for share, exchanges, transport in (0.35, 0, "Auto"), (0.5, 1, "Auto"), (1, 1, "GRPC"):
            with tempfile.NamedTemporaryFile("w", suffix=".yaml") as job:
                job.write(SYNTHETIC)
                job.flush()
                report = self.grapevine(share, job.name, "--set", f"exchange.perStep={exchanges}",
                                        "--set", f"exchange.transport={transport}", **NO_SEARCH)
            if report:
                reports[exchanges, transport] = report
                self.note(f"resnet50, 2 workers on one GPU, {exchanges} exchanges a step, {transport}, samples/s",
                          round(report["samples_per_second"]))
        alone = reports.pop((0, "Auto"), None)
        for (_, transport), report in reports.items() if alone else ():
            # Both runs also exchange after the last step.
            rate = (report["exchanges"]["completed"] - alone["exchanges"]["completed"]) / report["training_seconds"]
            self.note(f"exchanges, {transport}", f"{rate:.1f}/s, {2e-9 * RESNET50_BYTES * rate:.2f} GB/s of models, "
                      f"half of them in {1e3 * report['exchanges']['seconds_p50']:.1f} ms")
            kept = report["samples_per_second"] / alone["samples_per_second"]
            bar = (">= 0.95", kept >= 0.95) if transport == "Auto" else ()
            self.note(f"what gossip leaves of the samples/s, {transport}", round(kept, 3), *bar)

    def exchange(self) -> None:
        took: dict[tuple[str, str], float] = {}
        for share, device, transport in ((0.2, "CPU", "GRPC"), (0.25, "GPU", "Auto"), (0.35, "GPU", "GRPC"),
                                         (1, "GPU", "NCCL")):
            status, said = self.run(share, *self.program("tests/bench/exchange_bench"), "--device", device,
                                    "--transport", transport, "--rounds", 5, "--model", "100 MiB",
                                    NCCL_SOCKET_IFNAME="lo", NCCL_IB_DISABLE="1")  # two processes on one GPU
            found = re.search(r"exchange ([\d.]+) ms", said)
            name = f"exchange of 100 MiB, {device}, {transport}, ms"
            if not found:
                self.note(name, "none", "some", False)
                self.say(f"  exit status {status}: {said.strip()[-1000:]}")
                continue
            ms = took[device, transport] = float(found[1])
            bars = {("GPU", "Auto"): 2, ("GPU", "GRPC"): 1.3 * took.get(("CPU", "GRPC"), 0)}
            bar = bars.get((device, transport))
            if bar:
                self.note(name, ms, f"<= {bar:.1f}", ms <= bar)
            else:
                self.note(name, ms)

    def memory(self) -> None:
        """Of which PyTorch leaves 3 GB. A batch that does not fit there is no failure of the card."""
        holder, output = self.start(sys.executable, "-c", HOLDER)
        try:
            while b"held" not in os.pread(output.fileno(), 1 << 16, 0):
                if holder.poll() is not None or self.left() <= 1:
                    self.say("  left out: PyTorch does not hold it")
                    return
                time.sleep(0.1)
            for batch in 256, 64, 48, 32, 24, 16:  # until one fits
                status, said = self.run(1, *self.program(LEARNER), *work_of("resnet50", batch, "BFloat16"),
                                        "--rounds", 1, "--seconds", 0.1, **NO_SEARCH)
                refused = status == 1 and said.strip() != ""
                self.note(f"resnet50, batch {batch}, in 3 GB", f"exit status {status}: {said.strip()[-300:]}",
                          "1, and why" if batch == 256 else "0, or 1 and why", refused or (status == 0 and batch < 256))
                if not refused or self.left() < 4:
                    break
        finally:
            self.finish(holder, output, 0)

    def compare(self, epochs: int, milestones: list[int], least: float) -> None:
        if self.options.dataset_path is None:
            self.say("  left out: it needs --dataset-path")
            return
        reached = {}
        for share, workers in (0.6, 4), (1, 1):
            report = self.grapevine(share, CIFAR10, "--dataset-path", self.options.dataset_path, "--workers", workers,
                                    "--set", "training.device=GPU", "--set", "training.precision=BFloat16",
                                    "--set", f"training.epochs={epochs}",
                                    "--set", f"training.learningRateSchedule.milestones={milestones}")
            if report:
                reached[workers] = report["accuracy"] or 0
                self.note(f"resnet20, CIFAR-10, {epochs} data epochs, {workers} workers",
                          f"{reached[workers]:.4f} in {report['seconds']:.0f} s", f">= {least}",
                          reached[workers] >= least)
        if len(reached) == 2:
            apart = abs(reached[4] - reached[1])
            self.note("4 workers against 1, apart", round(apart, 4), "<= 0.01", apart <= 0.01)

    def accuracy(self) -> None:
        self.compare(30, [15, 25], 0.87)

    def accuracy100(self) -> None:
        self.compare(100, [50, 80], 0.905)

    def pytorch(self) -> None:
        """Beside the speeds measured before."""
        self.roofline()
        for share, (model, batch, precision, bars) in zip((0.5, 0.6, 1), SPEEDS, strict=True):
            name = f"{model}, batch {batch}, {precision}, samples/s"
            rates = {}
            for line in self.lines(share, sys.executable, ROOT / "tests/bench/torch_learner.py",
                                   *work_of(model, batch, precision), "--rounds", 2, "--ways", "graphs", "eager",
                                   "compiled"):
                self.note(f"{name}: PyTorch {line['way']}", line.get("samples_per_second", line.get("error")))
                if "samples_per_second" in line:
                    rates[line["way"]] = line["samples_per_second"]
            if rates:
                rates["best"] = max(rates.values())
            for way, bar in bars.items():
                if way in rates and (model, precision) in self.rates:
                    times = self.rates[model, precision] / rates[way]
                    self.note(f"{name}: times PyTorch's {way}", round(times, 2), f">= {bar}", times >= bar)

    def roofline(self) -> None:
        """ResNet-50's step against what the card can do at all."""
        for card in self.lines(0.2, sys.executable, "-c", ROOFLINE, ROOT / "tests/bench", "resnet50", 256):
            self.note("a product and a copy, by PyTorch",
                      f"{card['flop_rate'] / 1e12:.0f} TFLOP/s, {card['byte_rate'] / 1e12:.2f} TB/s")
            least = card["least_seconds"]
            self.note("resnet50, batch 256, BFloat16: a step needs at least",
                      f"{1e3 * least:.1f} ms for {card['flop'] / 1e12:.2f} TFLOP and {card['bytes'] / 1e9:.1f} GB")
            if ("resnet50", "BFloat16") in self.rates:
                step = 256 / self.rates["resnet50", "BFloat16"]
                self.note("and takes, ms", round(1e3 * step, 1), f"<= {1350 * least:.1f}", step <= 1.35 * least)

    def sanitizer(self) -> None:
        """Of our own kernels; the others take too long."""
        for share, tool in (0.5, "memcheck"), (1, "racecheck"):
            status, said = self.run(share, "compute-sanitizer", "--tool", tool, "--error-exitcode", 9,
                                    "--target-processes", "all", "--kernel-name", "kns=Run",
                                    *self.program(CONFORMANCE), "--gtest_brief=1",
                                    "--gtest_filter=Gpu/BackendConformance.Normalisations*:*.Pooling*", **NO_SEARCH)
            found = re.findall(r"(?:ERROR|RACECHECK) SUMMARY: (.*)", said)
            if "Device not supported" in said:
                self.say("  compute-sanitizer does not work on this machine")
                return
            self.note(f"compute-sanitizer {tool}", found[0] if found else "no summary", "nothing",
                      status == 0 and bool(found))
            if status != 0:
                self.say(f"  exit status {status}: {said.strip()[-2000:]}")

    def scripts(self) -> None:
        gpu_scripts.run(self)


# In the order of their worth, with the seconds that they have.
SECTIONS = {"basics": 10, "speeds": 50, "conformance": 45, "kernels": 40, "kill": 40, "gossip": 80, "exchange": 50,
            "accuracy": 100, "memory": 20, "pytorch": 100, "sanitizer": 30}
NAMED = {"accuracy100": 540, "scripts": 540}  # not by default


def tree_bytes() -> int:
    """Of the files that git does not ignore, with what an archive adds for each."""
    names = subprocess.run(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], cwd=ROOT, text=True,
                           stdout=subprocess.PIPE).stdout
    files = [ROOT / name for name in names.split("\0")[:-1]]
    return sum(file.lstat().st_size + 1024 for file in files if file.exists())


def pack(programs: pathlib.Path, archive: pathlib.Path, others: list[pathlib.Path], most: int) -> None:
    room = (most << 20) - tree_bytes()
    if room <= 0:
        sys.exit(f"--most {most}: the files of the working tree alone are larger")
    libraries = {}
    for name in PROGRAMS:
        found = subprocess.run(["ldd", programs / name], check=True, text=True, stdout=subprocess.PIPE).stdout
        for line in found.splitlines():
            words = line.split()
            if "=>" in words and not NOT_PACKED.match(words[0]):
                libraries[words[0]] = words[2]
    with tempfile.TemporaryDirectory() as folder, tarfile.open(archive, "w:xz", preset=6) as packed:
        def add(source: str | pathlib.Path, name: str) -> None:
            stripped = pathlib.Path(folder) / "stripped"
            subprocess.run(["strip", "-o", stripped, os.path.realpath(source)], check=True)
            stripped.chmod(0o755)
            packed.add(stripped, name)

        for name in PROGRAMS:
            add(programs / name, f"build/cuda/{name}")
        for name, path in sorted(libraries.items()):
            add(path, f"lib/{name}")
        for name in FILES:
            packed.add(ROOT / name, name)
        for other in others:
            packed.add(other, other.name)
    size = archive.stat().st_size
    parts = -(-size // room)
    print(f"{archive}: {size / 2**20:.1f} MiB in {parts} part{'s' * (parts > 1)}")
    if parts > 1:
        with open(archive, "rb") as whole:
            for part in range(parts):
                pathlib.Path(f"{archive}.{part + 1}").write_bytes(whole.read(-(-size // parts)))
        archive.unlink()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("sections", nargs="*", metavar="SECTION",
                        help=f"of {', '.join(SECTIONS)}, which are the default, and {', '.join(NAMED)}")
    parser.add_argument("--dataset-path", type=pathlib.Path)
    parser.add_argument("--programs", type=pathlib.Path, default=ROOT / "build/cuda")
    parser.add_argument("--output", type=pathlib.Path, metavar="DIR")
    parser.add_argument("--pack", type=pathlib.Path, metavar="FILE")
    parser.add_argument("--add", type=pathlib.Path, nargs="+", default=[], metavar="PATH")
    parser.add_argument("--most", type=int, default=64, metavar="MIB", help="that can be sent at a time")
    options = parser.parse_args()
    if options.pack:
        pack(options.programs, options.pack, options.add, options.most)
        return 0
    seconds = SECTIONS | NAMED
    if unknown := set(options.sections) - set(seconds):
        parser.error(f"no section {', '.join(sorted(unknown))}; there are {', '.join(seconds)}")
    if options.output:
        options.output.mkdir(parents=True, exist_ok=True)
    bench = Bench(options)
    bench.ends = time.monotonic()
    for name in options.sections or SECTIONS:
        begin = time.monotonic()
        bench.ends += seconds[name]
        bench.say(f"{name}:")
        try:
            getattr(bench, name)()
        except Exception:  # the others are to be measured all the same
            bench.say(traceback.format_exc())
            bench.note(name, "broke off", "a result", False)
        bench.say(f"  ({time.monotonic() - begin:.0f} s)")
    bench.say("\n| what | figure | bar | holds |\n|---|---|---|---|")
    for row in bench.rows:
        holds = {None: "", True: "yes", False: "NO"}[row["holds"]]
        bench.say(f"| {row['what']} | {row['figure']} | {row['bar']} | {holds} |")
    return int(any(row["holds"] is False for row in bench.rows))


if __name__ == "__main__":
    sys.exit(main())
