#!/usr/bin/env python3
"""Measures how often two workers average the weights of a large model, and what that costs in time and memory.

usage: tests/bench/large.py [OPTIONS] [-- OPTIONS OF grapevine run]    with PyTorch; needs unshare, ip and tc

The steps of the script sleep, as if a GPU computed them. Nothing is set in the script or the job. The workers run on
one machine, and then on two nodes: network namespaces that are connected by a link of limited speed, with TLS.

A weight counts as averaged in each step in which a change from the other worker reaches it in the script. The sidecar's
memory is what is resident while it trains: its own, and the shared memory, of which each piece counts once.
"""

import argparse
import collections
import itertools
import json
import os
import pathlib
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from typing import Any, NamedTuple

import torch

BATCH = 8
PLAIN_WARM_UP_STEPS, MOST_PLAIN_STEPS = 5, 100  # of the script without Grapevine
MARKERS, BLOCK, UNIT = 127, 1024, 2**-16  # errors of rounding cancel in so many weights, and a part seldom ends in them
LEAST_CHANGE = 0.125  # in patterns; an average brings half a pattern for each step since the one before
TLS_RECORD = b"\x17\x03\x03"  # begins each record of application data, which has at most 16 KiB


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", type=pathlib.Path, help="the folder with the programs; default: build/release")
    parser.add_argument("--nodes", type=int, nargs="+", choices=[1, 2], default=[1, 2], help="a run for each")
    parser.add_argument("--parameters", type=float, default=20e6)
    parser.add_argument("--step-seconds", type=float, default=0.1)
    parser.add_argument("--steps", type=int, default=200, help="of each worker, after those to warm up")
    parser.add_argument("--warm-up-steps", type=int, default=150,
                        help="are not measured; meanwhile the sidecar measures the link and its costs")
    parser.add_argument("--megabits", type=float, default=1000, help="between two nodes, each way")
    parser.add_argument("--pretended-gpu", action="store_true",
                        help="puts the model on the GPU of the tests, and counts the bytes that each step copies")
    parser.add_argument("--role", choices=["plain", "worker", "nodes"], help=argparse.SUPPRESS)
    parser.add_argument("run", nargs="*", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.parameters < 2 * MARKERS * BLOCK:
        parser.error(f"--parameters: averaging can only be measured with {2 * MARKERS * BLOCK} or more")
    return options


class Markers:
    """Blocks of weights throughout the model. Each of two workers adds a pattern to its own blocks in each step.

    It watches the other's blocks. It has no update there, and so no lookahead: they change only by averaging.
    """

    def __init__(self, weights: torch.Tensor, worker: int) -> None:
        stride = len(weights) // MARKERS // (2 * BLOCK) * 2 * BLOCK
        self._own, self._watched = (weights.data.as_strided((MARKERS, BLOCK), (stride, 1), each * BLOCK)
                                    for each in (worker, 1 - worker))
        self._before = self._watched + 0
        pattern = torch.empty(BLOCK).uniform_(-UNIT, UNIT, generator=torch.Generator().manual_seed(1))
        self._pattern = pattern.to(weights.device)  # never out of the reach of a Delta

    def add(self, *_: object) -> None:
        """The last hook before the optimiser's step, so that the pattern is a part of that step's update."""
        self._own += self._pattern

    def averaged(self) -> float:
        """The share of the watched blocks that were averaged since the last call."""
        changes = (self._watched - self._before) @ self._pattern / self._pattern.square().sum()
        self._before.copy_(self._watched)
        return sum(abs(each) > LEAST_CHANGE for each in changes.tolist()) / MARKERS  # a prediction may overshoot


class Sidecar:
    """The child of this script, as the kernel shows it."""

    def __init__(self) -> None:
        children = (pathlib.Path("/proc", pid) for file in pathlib.Path("/proc/self/task").glob("*/children")
                    for pid in file.read_text().split())
        [self._folder] = (each for each in children if (each / "exe").readlink().name == "grapevine-worker")

    def cpu_seconds(self) -> float:
        user, system = (self._folder / "stat").read_text().rpartition(")")[2].split()[11:13]
        return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")

    def resident_bytes(self) -> dict[str, int]:
        """Its own under "", and those of shared memory by inode, since the other sidecar may map them too."""
        found: collections.Counter[str] = collections.Counter()
        inode = ""
        for words in map(str.split, (self._folder / "smaps").read_text().splitlines()):
            if not words[0].endswith(":"):
                inode = words[4] if words[-1] == "(deleted)" and words[1].endswith("s") else ""
            elif words[0] == ("Rss:" if inode else "Anonymous:"):
                found[inode] += 1024 * int(words[1])
        return found


class Step(NamedTuple):
    end: float
    averaged: float  # the share of the model
    copied: int  # bytes between the host and the GPU so far
    cpu_seconds: float  # of the sidecar so far


def write(steps: list[Step], resident: dict[str, int]) -> None:
    first, last = steps[0], steps[-1]
    pathlib.Path(f"measured-{os.getpid()}.json").write_text(json.dumps({
        "samples_per_second": BATCH * (len(steps) - 1) / (last.end - first.end),
        "steps": len(steps) - 1,
        "averaged": sum(each.averaged for each in steps[1:]),
        "copied": [after.copied - before.copied for before, after in itertools.pairwise(steps)],
        "cpu_seconds": last.cpu_seconds - first.cpu_seconds,
        "resident": resident}))


def train(options: argparse.Namespace) -> None:
    """The script, with Grapevine or without. It writes what it has measured into the working folder."""
    if options.pretended_gpu:
        import pretended_gpu

        pretended_gpu.install()
    device = "cuda" if options.pretended_gpu else "cpu"
    torch.manual_seed(1)
    model = torch.nn.ParameterDict({"used": torch.zeros(1), "rest": 0.02 * torch.randn(int(options.parameters))})
    model.to(device)
    optimizer = torch.optim.SGD(model.parameters(), lr=0.01)

    def step(batch: torch.Tensor, markers: Markers, sidecar: Sidecar | None = None) -> Step:
        optimizer.zero_grad()
        (model["used"] - batch.to(device)).square().mean().backward()
        time.sleep(options.step_seconds)
        averaged = markers.averaged()
        with optimizer.register_step_pre_hook(markers.add):
            optimizer.step()
        return Step(time.monotonic(), averaged, pretended_gpu.machine.host_bytes if options.pretended_gpu else 0,
                    sidecar.cpu_seconds() if sidecar else 0)

    if options.role == "plain":
        samples = torch.randn((PLAIN_WARM_UP_STEPS + min(options.steps, MOST_PLAIN_STEPS)) * BATCH)
        markers = Markers(model["rest"], 0)
        steps = [step(batch, markers) for batch in torch.utils.data.DataLoader(samples, batch_size=BATCH)]
        return write(steps[PLAIN_WARM_UP_STEPS:], {})

    import grapevine

    loader = grapevine.loader(torch.randn((options.warm_up_steps + options.steps) * BATCH * 2), batch_size=BATCH)
    grapevine.join(model, optimizer)
    steps, resident = [], {}
    for _ in grapevine.epochs(1):
        while not steps and grapevine.status().members < 2:
            time.sleep(0.05)
        markers, sidecar = Markers(model["rest"], grapevine.status().member % 2), Sidecar()
        for batch in loader:
            steps.append(step(batch, markers, sidecar))
            if len(steps) == options.warm_up_steps + options.steps // 2:
                resident = sidecar.resident_bytes()
    write(steps[options.warm_up_steps:], resident)
    grapevine.finish()


def script(options: argparse.Namespace, role: str) -> list[str]:
    return [sys.executable, "train.py", f"--role={role}", f"--parameters={options.parameters}",
            f"--step-seconds={options.step_seconds}", f"--steps={options.steps}",
            f"--warm-up-steps={options.warm_up_steps}", *(["--pretended-gpu"] if options.pretended_gpu else [])]


def job(options: argparse.Namespace, *placement: str) -> list[str]:
    return ["grapevine", "run", "--report", "report.json", "--set", "checkpoint.everySeconds=3600", *placement,
            *options.run, "--", *script(options, "worker")]


def require_tls(port: str) -> None:
    """Reads the next 4 MB of large packets on a port of the bridge, and fails unless they are mostly TLS records."""
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as packets:
        packets.bind((port, 3))  # ETH_P_ALL
        packets.settimeout(60)
        size = records = 0
        while size < 4e6:
            if len(packet := packets.recv(1 << 17)) > 1400:
                size += len(packet)
                records += packet.count(TLS_RECORD)
    if records * 16384 < size / 2:
        sys.exit(f"the workers do not use TLS: {size} bytes have {records} records")


def run_on_two_nodes(options: argparse.Namespace) -> None:
    """Runs in namespaces of its own, so nothing has to be undone."""
    sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "machines"))
    import lab

    lab.sh("mount -t tmpfs none /run")
    network = lab.LabTest()
    network.setUp()
    head, other = (network.machine(name, pathlib.Path(name).resolve()) for name in ("head", "other"))
    for node in (head, other):
        lab.sh(f"tc -n {node.name} qdisc add dev eth0 root tbf rate {options.megabits}mbit burst 256kb latency 100ms")
    run = head.start(*job(options, "--listen", "0.0.0.0:7070", "--workers", "1", "--set", "script.worldSize=2"))
    run.says("to add a machine")
    joined = other.start("grapevine", "join", *head.invitation(), "--workers", "1")
    run.says(r"\d+ \S+ joined", times=2)
    require_tls(f"port{head.number}")
    for program in (run, joined):
        program.process.wait()
        program.ends_with(0)
    print(run.said(), file=sys.stderr)


def measure(options: argparse.Namespace, nodes: int) -> tuple[list[dict[str, Any]], Any]:
    """Returns what each process has measured, and the job's report. No nodes: the script without Grapevine."""
    this = pathlib.Path(__file__).resolve()
    build = (options.build or this.parents[2] / "build/release").resolve()
    environment = {"PYTHONPATH": str(this.parents[2] / "python"), **os.environ,
                   "PATH": f"{build}:{os.environ['PATH']}:/usr/sbin",
                   "GRAPEVINE_WORKER": str(build / "grapevine-worker")}
    if options.pretended_gpu:
        environment["PYTHONPATH"] += f":{this.parents[1] / 'python'}"
    commands = [script(options, "plain"), job(options, "--workers", "2"),
                ["unshare", "--map-root-user", "--net", "--pid", "--mount-proc", "--kill-child", sys.executable, "-B",
                 this, "--role=nodes", *sys.argv[1:]]]
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        for node in ("head", "other"):
            (folder / node).mkdir()
            shutil.copy(this, folder / node / "train.py")
        subprocess.run(commands[nodes], cwd=folder if nodes == 2 else folder / "head", env=environment,
                       stdin=subprocess.DEVNULL, stdout=sys.stderr, check=True)
        report = json.loads((folder / "head/report.json").read_text()) if nodes else None
        return [json.loads(file.read_text()) for file in folder.glob("*/measured-*.json")], report


def figures(options: argparse.Namespace, plain: dict[str, Any], workers: list[dict[str, Any]],
            report: dict[str, Any]) -> dict[str, Any]:
    if not all(each["averaged"] for each in workers):
        sys.exit(f"no changes have reached a script; exchanges: {report['exchanges']}")
    if not all(each["resident"] for each in workers):
        sys.exit("a worker has made less than half of its steps; raise --steps")
    ratio = sum(each["samples_per_second"] for each in workers) / (2 * plain["samples_per_second"])
    averaged = options.parameters * sum(each["averaged"] for each in workers)
    first, second = (collections.Counter(each["resident"]) for each in workers)
    resident = first.pop("") + second.pop("") + (first | second).total()
    copied = [size for each in workers for size in each["copied"]]
    whole = 2 * 4 * options.parameters  # floats, in and out
    gpu = {"host_bytes_per_averaged_weight": round(sum(copied) / averaged, 2),
           "share_copied_in_a_step": {"mean": round(statistics.mean(copied) / whole, 3),
                                      "most": round(max(copied) / whole, 3)}}
    return {"steps_between_averagings": round(max(each["steps"] / each["averaged"] for each in workers), 2),
            "samples_per_second_ratio": round(ratio, 3),
            "sidecar_ns_per_averaged_weight": round(1e9 * sum(each["cpu_seconds"] for each in workers) / averaged, 3),
            "sidecar_bytes_per_weight": round(resident / (2 * options.parameters), 2),
            **(gpu if options.pretended_gpu else {}), "exchange": report["exchange"]}


def main() -> None:
    options = arguments()
    if options.role:
        return run_on_two_nodes(options) if options.role == "nodes" else train(options)
    [plain], _ = measure(options, 0)
    for nodes in options.nodes:
        print(json.dumps({"nodes": nodes, **figures(options, plain, *measure(options, nodes))}), flush=True)


if __name__ == "__main__":
    main()
