#!/usr/bin/env python3
"""Measures what gossip costs a PyTorch script and what it saves, on this machine.

usage: ./dev bench pytorch [import] [speed] [churn] [faults] [accuracy]   all when none is named

GRAPEVINE_MNIST names the folder with MNIST, which `accuracy` needs. With DEVICE=cuda, `speed` is that of a GPU.
"""

import mmap
import os
import pathlib
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time

ROOT = pathlib.Path(__file__).parents[2]
GRAPEVINE = pathlib.Path(os.environ.get("GRAPEVINE_PROGRAMS", ROOT / "build/release")) / "grapevine"
WORKLOAD = pathlib.Path(__file__).with_name("pytorch_workload.py")
SPEEDS = [("mlp", 64, 50), ("resnet18", 8, 4), ("transformer", 16, 1)]  # batch, steps in a turn
GPU_STEPS = 25 if os.environ.get("DEVICE", "cpu") != "cpu" else 1  # times as many
TURNS = 16
PAIRS, WANTED_ERROR = (10, 30), 0.01  # the least and the most; the standard error at which they are enough
# Both scripts keep the memory that they free. Otherwise the layout of its heap gives each process its own number of
# page faults in a step, and its own speed.
ALLOCATOR = {"MALLOC_TRIM_THRESHOLD_": 2 * 10**9, "MALLOC_MMAP_THRESHOLD_": 2**25, "MALLOC_TOP_PAD_": 2**28}
SEEDS = 3
WANTED = 0.95
MNIST = os.environ.get("GRAPEVINE_MNIST")
EPOCHS = 5  # of accuracy
LEARN = {"BATCH": 16, "STEPS": 200, "WANTED": WANTED}  # 200 epochs
KILL, SLOW = 2, 4  # percent of them


class Run:
    """The workload under a command, which ends with it."""

    def __init__(self, *command, **environment):
        self.folder = tempfile.TemporaryDirectory()
        self.out = pathlib.Path(self.folder.name, "out")
        self.out.touch()
        environment = {**os.environ, "PYTHONPATH": str(ROOT / "python"), "OUT": str(self.out), "LOADERS": "0",
                       "BEGAN": str(time.time()), **{name: str(value) for name, value in environment.items()}}
        with open(self.out.with_name("log"), "w") as log:
            self.process = subprocess.Popen([*map(str, command), sys.executable, WORKLOAD], cwd=self.folder.name,
                                            env=environment, stdout=log, stderr=log, start_new_session=True)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.terminate()  # torchrun's members would outlive it otherwise
        try:
            self.process.wait(10)
        except subprocess.TimeoutExpired:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()
        self.folder.cleanup()

    def said(self, word):
        return [line.split()[1:] for line in self.out.read_text().splitlines() if line.startswith(word)]

    def log(self):
        return self.out.with_name("log").read_text()

    def await_word(self, word, times=1):
        while len(self.said(word)) < times:
            if self.process.poll() is not None and len(self.said(word)) < times:
                raise SystemExit(f"{self.log()}\n{self.process.args} ended with status {self.process.returncode}, "
                                 f"without '{word}'")
            time.sleep(0.05)
        return self.said(word)


class Script:
    """One that is stopped but for its turns."""

    def __init__(self, run):
        self.process = int(run.await_word("began")[0][0])
        with open(f"{run.out}.steps", "r+b") as file:
            shared = memoryview(mmap.mmap(file.fileno(), 16))
        self.steps, self.paused = shared[:8].cast("q"), shared[8:].cast("d")
        os.sched_setaffinity(self.process, {max(os.sched_getaffinity(0))})  # virtual cores differ in speed
        self.stop()

    def stop(self):
        os.kill(self.process, signal.SIGSTOP)
        self.stopped_at = time.perf_counter()

    def take_turn(self, steps):
        """How long so many of its steps take."""
        self.paused[0] += time.perf_counter() - self.stopped_at
        os.kill(self.process, signal.SIGCONT)
        began = self.await_steps(1)
        ended = self.await_steps(steps)
        self.stop()
        return ended - began

    def await_steps(self, more):
        wanted = self.steps[0] + more
        while self.steps[0] < wanted:
            time.sleep(0.0005)
        return time.perf_counter()


def under_grapevine(workers, *options):
    return [GRAPEVINE, "run", "--workers", workers, *options, "--"]


def measure_import():
    """Milliseconds beside those of Python itself."""
    times = {"": [], "import grapevine": []}
    for _ in range(11):
        for line, found in times.items():
            began = time.perf_counter()
            subprocess.run([sys.executable, "-c", line], check=True, env={"PYTHONPATH": str(ROOT / "python")})
            found.append(1000 * (time.perf_counter() - began))
    bare, imported = (statistics.median(found) for found in times.values())
    print(f"import grapevine: {imported - bare:.0f} ms")


def speed_of_pair(workload, batch, steps):
    """The samples/s in a job, relative to the plain script's. They take turns, since this machine's speed varies."""
    options = {"WORKLOAD": workload, "BATCH": batch, "STEPS": 2 * TURNS * steps, "OMP_NUM_THREADS": 1, **ALLOCATOR}
    with Run(PLAIN=1, **options) as plain, Run(*under_grapevine(1), **options) as gossip:
        scripts = [Script(plain), Script(gossip)]
        # First the one begins, then the other: whoever comes second may have the slower machine.
        turns = [[script.take_turn(steps) for script in scripts[::order]][::order] for order in TURNS // 2 * (1, -1)]
        for script in scripts:
            os.kill(script.process, signal.SIGCONT)  # or it could not end
    plain_seconds, job_seconds = map(sum, zip(*turns[2:], strict=True))  # the first turns warm up
    return plain_seconds / job_seconds


def measure_speed():
    """Starts new pairs of processes until the mean is exact enough."""
    for workload, batch, steps in SPEEDS:
        ratios, error = [], 1.0
        while len(ratios) < PAIRS[0] or error >= WANTED_ERROR and len(ratios) < PAIRS[1]:
            ratios.append(speed_of_pair(workload, batch, steps * GPU_STEPS))
            error = statistics.stdev(ratios) / len(ratios) ** 0.5 if len(ratios) > 1 else 1.0
        print(f"{workload}, batch {batch}: {statistics.mean(ratios):.3f} of the plain script's samples/s "
              f"(standard error {error:.3f}, {len(ratios)} pairs)", flush=True)


def ended(process):
    try:
        return pathlib.Path(f"/proc/{process}/stat").read_text().rsplit(") ", 1)[1].startswith("Z")
    except OSError:
        return True


def measure_churn():
    """With ResNet-18 and batches of 8."""
    with Run(*under_grapevine(2, "--events", "12s:scale=3"), WORKLOAD="resnet18", BATCH=8, STEPS=1000) as run:
        process, waited = run.await_word("began", times=3)[2]
        print(f"a joiner waits for its first batch: {float(waited):.1f} s")
        time.sleep(3)
        began = time.perf_counter()
        os.kill(int(process), signal.SIGTERM)
        while not ended(process):
            time.sleep(0.01)
        print(f"SIGTERM to the end of the process: {time.perf_counter() - began:.1f} s", flush=True)
    with Run(*under_grapevine(2), WORKLOAD="resnet18", BATCH=8, STEPS=1000, LOADERS=2) as run:
        process = run.await_word("began", times=2)[0][0]
        children = pathlib.Path(f"/proc/{process}/task/{process}/children").read_text().split()
        began = time.perf_counter()
        os.kill(int(process), signal.SIGKILL)
        while " lost" not in run.log():
            time.sleep(0.01)
        print(f"kill -9 to the roster without it: {time.perf_counter() - began:.1f} s", end="", flush=True)
        while not all(map(ended, children)):
            time.sleep(0.01)
        print(f", to the end of its {len(children)} processes: {time.perf_counter() - began:.1f} s", flush=True)


def slow_down(process, over):
    """A tenth of the time is left to it, as by the event slow=1x10."""
    while not over.is_set():
        os.kill(process, signal.SIGSTOP)
        over.wait(0.09)
        os.kill(process, signal.SIGCONT)
        time.sleep(0.01)


def time_ddp():
    """With the faults that measure_faults asks `grapevine run` for."""
    torchrun = [sys.executable, "-m", "torch.distributed.run", "--standalone", "--nproc-per-node=4", "--max-restarts=9",
                "--no-python"]
    with Run(*torchrun, WORKLOAD="ddp", OMP_NUM_THREADS=1, **LEARN) as run:
        over = threading.Event()
        for percent in (KILL, SLOW):
            while int(run.await_word("epoch")[-1][0]) < percent * LEARN["STEPS"] / 100:
                time.sleep(0.05)
            if percent == KILL:
                os.kill(int(run.said("member")[-1][1]), signal.SIGKILL)
        slowed = threading.Thread(target=slow_down, args=(int(run.said("member")[-1][1]), over))
        slowed.start()
        try:
            return float(run.await_word("reached")[0][0])
        finally:
            over.set()
            slowed.join()


def measure_faults():
    events = f"{KILL}%:kill=1,{SLOW}%:slow=1x10"
    with Run(*under_grapevine(4, "--events", events), WORKLOAD="gossip", **LEARN) as run:
        own = float(run.await_word("reached")[0][0])
    peer = time_ddp()
    print(f"{WANTED:.0%} of the digits, one of 4 killed and one slowed: {own:.1f} s, DDP {peer:.1f} s, "
          f"{own / peer:.2f} times as long")


def measure_accuracy():
    """On MNIST."""
    if not MNIST:
        print("accuracy: left out, since GRAPEVINE_MNIST names no folder")
        return
    scripts = {"the plain script": ([], {"PLAIN": 1}), "the changed one, alone": ([], {}),
             "4 workers": (under_grapevine(4), {})}
    for name, (command, options) in scripts.items():
        reached = []
        for seed in range(SEEDS):
            with Run(*command, WORKLOAD="accuracy", BATCH=64, STEPS=EPOCHS, SEED=seed, MNIST=MNIST, **options) as run:
                reached.append(100 * float(run.await_word("accuracy")[0][0]))
        print(f"accuracy of {name}: {statistics.mean(reached):.2f} % ({min(reached):.2f} to {max(reached):.2f})",
              flush=True)


def main():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    parts = {"import": measure_import, "speed": measure_speed, "churn": measure_churn, "faults": measure_faults,
             "accuracy": measure_accuracy}
    for part in sys.argv[1:] or parts:
        if part not in parts:
            sys.exit(__doc__)
        parts[part]()


if __name__ == "__main__":
    main()
