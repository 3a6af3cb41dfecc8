#!/usr/bin/env python3
"""How the members of a script with a large model meet at the end of a job, over a slow link.

usage: tests/bench/ending.py [OPTIONS]    in an environment with PyTorch; needs unshare, ip and tc

The job runs in a network namespace of its own. All members share one link, on which a single exchange takes --seconds.
Each script has its own process namespace, so members use TCP and no shared memory. The model is an embedding with
cheap steps; each member needs about 18 bytes for a parameter. Each step also adds 1 to one weight, so the final model
shows whether it is the mean of all.
"""

import argparse
import contextlib
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import threading
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
WIDTH = 1000  # of the embedding
STEP_SECONDS = 0.1


def arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", type=pathlib.Path, default=ROOT / "build/release")
    parser.add_argument("--parameters", type=int, default=124_000_000)
    parser.add_argument("--members", type=int, default=4)
    parser.add_argument("--seconds", type=float, default=4, help="of an exchange that has the link to itself")
    parser.add_argument("--steps", type=int, default=1000, help="of all members together")
    return parser.parse_args()


def train(options):
    """The script of each member."""
    import torch

    import grapevine

    rows = options.parameters // WIDTH
    loader = grapevine.loader(torch.utils.data.TensorDataset(torch.arange(options.steps * 8) % rows), batch_size=8)
    model = torch.nn.Embedding(rows, WIDTH, sparse=True)
    model.steps = torch.nn.Parameter(torch.zeros(()))
    optimizer = torch.optim.SGD(model.parameters(), lr=1)
    grapevine.join(model, optimizer, lr_scale="none")
    for _ in grapevine.epochs(1):
        while grapevine.status().members < options.members:
            time.sleep(0.1)
        for (numbers,) in loader:
            optimizer.zero_grad()
            (model(numbers).square().sum() / 2 - model.steps).backward()
            optimizer.step()
            time.sleep(STEP_SECONDS)
    grapevine.finish(lambda: {"steps": model.steps.item() * options.members})


def worker_megabytes(folder):
    """The resident memory of each worker process of the run, by its id."""
    found = {}
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if (process / "cwd").readlink() == folder and (process / "exe").readlink().name == "grapevine-worker":
                found[process.name] = int((process / "statm").read_text().split()[1]) * os.sysconf("SC_PAGESIZE") / 1e6
    return found


class Growth(threading.Thread):
    """By how much a worker's memory grows at most, from now until `over` is set."""

    def __init__(self, folder):
        super().__init__(daemon=True)
        self._folder, self.over, self.megabytes = folder, threading.Event(), 0.0

    def run(self):
        before = worker_megabytes(self._folder)
        while not self.over.wait(0.2):
            for worker, now in worker_megabytes(self._folder).items():
                self.megabytes = max(self.megabytes, now - before.get(worker, now))


def measure(options, folder):
    bits = round(2 * 32 * options.parameters / options.seconds)  # a model in each direction
    shape = f'ip link set lo up && tc qdisc add dev lo root tbf rate {bits} burst 256kb latency 100ms && exec "$@"'
    command = ["unshare", "--map-root-user", "--net", "sh", "-c", shape, "sh",
               options.build.resolve() / "grapevine", "run", "--workers", str(options.members),
               "--report", "report.json", "--set", "checkpoint.everySeconds=3600", "--",
               "unshare", "--pid", "--kill-child", sys.executable, pathlib.Path(__file__).resolve(), *sys.argv[1:]]
    environment = {**os.environ, "PYTHONPATH": str(ROOT / "python"),
                   "GRAPEVINE_WORKER": str(options.build.resolve() / "grapevine-worker")}
    growth = Growth(folder)
    with subprocess.Popen(command, cwd=folder, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          text=True) as run:
        for line in run.stdout:
            print(line, end="", file=sys.stderr)
            if "now finishing" in line:
                growth.start()
            if "now finalizing" in line:
                growth.over.set()
    if run.returncode != 0:
        sys.exit(f"the run ended with status {run.returncode}")
    report = json.loads((folder / "report.json").read_text())
    return {"link_gbit_per_second": round(bits / 1e9, 2), "exchanges": report["exchanges"],
            **{key: report[key] for key in ("settled", "settled_by", "settling_seconds", "warning")},
            "steps": options.steps, "steps_in_final_model": round(report["metrics"]["steps"], 2),
            "worker_growth_megabytes": round(growth.megabytes)}


def main():
    options = arguments()
    if "GRAPEVINE_POD" in os.environ:
        return train(options)
    with tempfile.TemporaryDirectory() as folder:
        found = measure(options, pathlib.Path(folder).resolve())
    print(json.dumps(found))
    sys.exit(0 if found["settled_by"] == "tree" else 1)


if __name__ == "__main__":
    main()
