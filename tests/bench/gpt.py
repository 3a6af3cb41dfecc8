#!/usr/bin/env python3
"""Measures what four workers are worth for a GPT that learns real text, and what a job adds to the time of a step.

usage: ./dev bench gpt [OPTIONS]

It reports the held-out loss beside that of DistributedDataParallel (DDP) with 1, 2 and 4 processes, the effective
workers, and the time of a step beside four processes that never exchange. The workers share the machine's GPUs, or
without one its CPUs. The job has default settings, and the staging buffers of workers that have a GPU each. The last
line has all figures as JSON.
"""

import argparse
import concurrent.futures
import json
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from typing import Any

import torch

import gpt_task
from effective import effective_workers

WORKLOAD = pathlib.Path(__file__).resolve().with_name("gpt_workload.py")
WORKERS, DDP_PROCESSES = 4, (1, 2, 4)


def run(command: Sequence[object], folder: pathlib.Path, **environment: str) -> None:
    folder.mkdir(exist_ok=True)
    ended = subprocess.run([str(word) for word in command], cwd=folder, text=True, stdin=subprocess.DEVNULL,
                           stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=os.environ | environment)
    if ended.returncode != 0:
        (folder / "failed").touch()  # see gpt_task.wait_for_all
        logs = "".join(log.read_text() for log in folder.glob("checkpoints/*/logs/*"))
        sys.exit(f"{command}: exit status {ended.returncode}\n{logs}{ended.stdout}")


def own_share(process: int) -> dict[str, str]:
    """The threads and the GPU that `grapevine run` would give this process."""
    share = {"OMP_NUM_THREADS": str(max(1, len(os.sched_getaffinity(0)) // WORKERS))}
    if gpus := torch.cuda.device_count():
        names = os.environ.get("CUDA_VISIBLE_DEVICES", ",".join(map(str, range(gpus)))).split(",")
        share["CUDA_VISIBLE_DEVICES"] = names[process % gpus]
    return share


def read(file: pathlib.Path) -> Any:
    return json.loads(file.read_text())


def step_seconds(folder: pathlib.Path) -> float:
    """At the rate of all processes together, since those of a job may make different numbers of steps."""
    return float(statistics.harmonic_mean([read(each) for each in folder.glob("step-*.json")]))


def measure(folder: pathlib.Path, grapevine: str, seed: int) -> dict[str, Any]:
    def workload(mode: str, processes: int) -> list[object]:
        return [sys.executable, WORKLOAD, mode, folder, processes, seed]

    with concurrent.futures.ThreadPoolExecutor(WORKERS) as threads:
        list(threads.map(lambda n: run(workload("ddp", n), folder / f"ddp{n}", **own_share(n)), DDP_PROCESSES))
        ddp = {n: read(folder / f"ddp{n}/loss.json") for n in DDP_PROCESSES}
        print("DDP's loss:", ", ".join(f"{loss:.4f} with {n}" for n, loss in ddp.items()), flush=True)
        list(threads.map(lambda n: run(workload("apart", WORKERS), folder / "apart", **own_share(n)), range(WORKERS)))
    apart = step_seconds(folder / "apart")
    print(f"{WORKERS} processes that never exchange: steps of {1e3 * apart:.1f} ms", flush=True)
    run([grapevine, "run", "--workers", WORKERS, "--report", "report.json", "--", *workload("job", WORKERS)],
        job := folder / "job", GRAPEVINE_SMALL_STAGING="0")
    loss, step, report = read(job / "loss.json"), step_seconds(job), read(job / "report.json")
    effective = effective_workers(loss, ddp.__getitem__, WORKERS)
    devices = sorted({each["device"] for each in report["per_member"]})
    print(f"{WORKERS} workers on {' and '.join(devices)}: loss {loss:.4f}; {effective:.2f} effective workers; steps of "
          f"{1e3 * step:.1f} ms, {step / apart:.3f} times as long")
    for warning in report["warnings"]:
        print(f"{warning['reason']}: {warning['message']}")
    return {"ddp_loss": ddp, "loss": loss, "effective_workers": effective, "step_seconds": step,
            "apart_step_seconds": apart, "devices": devices, "lost": report["members"]["lost"],
            "warnings": [each["reason"] for each in report["warnings"]]}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter,
                                     usage=argparse.SUPPRESS)
    parser.add_argument("--size", choices=gpt_task.SIZES, default="large" if gpt_task.DEVICE == "cuda" else "small",
                        help="default: large (111 M weights) on a GPU, and otherwise small (5 M)")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--grapevine", default="grapevine", metavar="PROGRAM", help="default: that on the PATH")
    options = parser.parse_args()
    size = gpt_task.SIZES[options.size]
    with torch.device("meta"):
        weights = sum(each.numel() for each in gpt_task.Gpt(size).parameters())
    with tempfile.TemporaryDirectory() as name:
        tokens = gpt_task.prepare(folder := pathlib.Path(name), size, WORKERS)
        print(f"GPT of {weights / 1e6:.1f} M weights, {tokens / 1e6:.1f} M tokens of text; each process makes "
              f"{size.steps} steps of {size.rows} x {size.length} tokens", flush=True)
        print(json.dumps({"weights": weights, **measure(folder, options.grapevine, options.seed)}))


if __name__ == "__main__":
    main()
