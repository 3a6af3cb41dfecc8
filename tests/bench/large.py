#!/usr/bin/env python3
"""Measures how often and how late two workers average the weights of a large model, and what that costs in samples/s.

usage: tests/bench/large.py [OPTIONS] [-- OPTIONS OF grapevine run]    with PyTorch; needs unshare, ip and tc

The steps of the script sleep, as if a GPU computed them. Nothing is set in the script or the job. The workers run on
one machine, and then on two nodes: network namespaces that are connected by a link of limited speed, with TLS.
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

BATCH = 8
WARM_UP_STEPS = 150  # meanwhile the sidecar measures the link, the encodings and the free cores
MARKERS, BLOCK, UNIT = 31, 32768, 2**-16  # the errors of a Delta cancel in so many weights
TLS_RECORD = b"\x17\x03\x03"  # begins each record of application data, which has at most 16 KiB


def arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", type=pathlib.Path, help="the folder with the programs; default: build/release")
    parser.add_argument("--nodes", type=int, nargs="+", choices=[1, 2], default=[1, 2], help="a run for each")
    parser.add_argument("--parameters", type=float, default=20e6)
    parser.add_argument("--step-seconds", type=float, default=0.1)
    parser.add_argument("--steps", type=int, default=200, help=f"of each worker, after {WARM_UP_STEPS} to warm up")
    parser.add_argument("--megabits", type=float, default=1000, help="between two nodes, each way")
    parser.add_argument("--pretended-gpu", action="store_true",
                        help="puts the model on the GPU of the tests, and counts the bytes that each step copies")
    parser.add_argument("--role", choices=["plain", "worker", "nodes"], help=argparse.SUPPRESS)
    parser.add_argument("run", nargs="*", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.parameters < 2 * MARKERS * BLOCK:
        parser.error(f"--parameters: the ages of changes can only be measured with {2 * MARKERS * BLOCK} or more")
    return options


class Markers:
    """Blocks of weights throughout the model, to which only this one of two workers adds a pattern in each step.

    The other worker's are the negative of the changes that have come here. So a change tells of which step it is.
    """

    def __init__(self, weights, worker):
        stride = len(weights) // MARKERS // (2 * BLOCK) * 2 * BLOCK
        self._blocks = weights.data.as_strided((MARKERS, BLOCK), (stride, 1), worker * BLOCK)
        self._first, self._steps = self._blocks.clone(), 0
        self._pattern = self._first.new_empty(BLOCK).uniform_(-UNIT, UNIT)  # never out of the reach of a Delta
        self._changes = self._first.new_zeros(MARKERS)

    def step(self):
        """Returns the ages of the changes that have come since the last call, in steps."""
        patterns = (self._blocks - self._first) @ self._pattern / self._pattern.square().sum()
        before, self._changes = self._changes, patterns - self._steps
        ages = (self._steps + 2 * self._changes)[self._changes - before < -0.75]  # less is the lookahead
        self._blocks += self._pattern
        self._steps += 1
        return ages.round().tolist()


def train(options):
    """The script, with Grapevine or without. It writes what it has measured into the working folder."""
    import torch

    if options.pretended_gpu:
        import pretended_gpu

        pretended_gpu.install()
    device = "cuda" if options.pretended_gpu else "cpu"
    torch.manual_seed(1)
    model = torch.nn.ParameterDict({"used": torch.zeros(1), "rest": 0.02 * torch.randn(int(options.parameters))})
    model.to(device)
    markers = Markers(model["rest"], 0)
    optimizer = torch.optim.SGD(model.parameters(), lr=0.01)
    samples = torch.randn((WARM_UP_STEPS + options.steps) * BATCH * 2)
    steps = []  # when each has ended, the ages of its changes, and the bytes that the GPU has copied so far

    def step(batch):
        optimizer.zero_grad()
        (model["used"] - batch.to(device)).square().mean().backward()
        time.sleep(options.step_seconds)
        ages = markers.step()
        optimizer.step()
        steps.append((time.monotonic(), ages, pretended_gpu.machine.host_bytes if options.pretended_gpu else 0))

    def write(measured):
        times, ages, copied = zip(*measured, strict=True)
        pathlib.Path(f"measured-{os.getpid()}.json").write_text(json.dumps({
            "samples_per_second": BATCH * (len(times) - 1) / (times[-1] - times[0]),
            "steps": len(times) - 1,
            "copied": [after - before for before, after in itertools.pairwise(copied)],
            "ages": [age for some in ages[1:] for age in some]}))

    if options.role == "plain":
        for batch in torch.utils.data.DataLoader(samples[:WARM_UP_STEPS * BATCH], batch_size=BATCH):
            step(batch)
        return write(steps[WARM_UP_STEPS // 4:])

    import grapevine

    loader = grapevine.loader(samples, batch_size=BATCH)
    grapevine.join(model, optimizer)
    for _ in grapevine.epochs(1):
        while grapevine.status().members < 2:
            time.sleep(0.05)
        markers = Markers(model["rest"], grapevine.status().member % 2)
        for batch in loader:
            step(batch)
    write(steps[WARM_UP_STEPS:])
    grapevine.finish()


def script(options, role):
    return [sys.executable, "train.py", f"--role={role}", f"--parameters={options.parameters}",
            f"--step-seconds={options.step_seconds}", f"--steps={options.steps}",
            *(["--pretended-gpu"] if options.pretended_gpu else [])]


def job(options, *placement):
    return ["grapevine", "run", "--report", "report.json", "--set", "checkpoint.everySeconds=3600", *placement,
            *options.run, "--", *script(options, "worker")]


def require_tls(port):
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


def run_on_two_nodes(options):
    """Runs in namespaces of its own, so nothing has to be undone."""
    sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "machines"))
    import lab

    lab.sh("mount -t tmpfs none /run")
    network = lab.LabTest()
    network.setUp()
    head, other = (network.machine(name, pathlib.Path(name).resolve()) for name in ("head", "other"))
    for node in (head, other):
        lab.sh(f"tc -n {node.name} qdisc add dev eth0 root tbf rate {options.megabits}mbit burst 256kb latency 100ms")
    run = head.start(*job(options, "--listen", "0.0.0.0:7070", "--workers", "1"))
    run.says("to add a machine")
    joined = other.start("grapevine", "join", *head.invitation(), "--workers", "1")
    run.says(r"\d+ \S+ joined", times=2)
    require_tls(f"port{head.number}")
    for program in (run, joined):
        program.process.wait()
        program.ends_with(0)
    print(run.said(), file=sys.stderr)


def measure(options, nodes):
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


def figures(options, plain, workers, report):
    ratio = sum(each["samples_per_second"] for each in workers) / (2 * plain["samples_per_second"])
    between = max(MARKERS * each["steps"] / max(1, len(each["ages"])) for each in workers)
    ages = [age for each in workers for age in each["ages"]]
    if len(ages) < 2:
        sys.exit(f"no changes have reached the scripts; exchanges: {report['exchanges']}")
    shares = [copied / (2 * 4 * options.parameters) for each in workers for copied in each["copied"]]  # in and out
    gpu = {"share_copied_in_a_step": {"mean": round(statistics.mean(shares), 3), "most": round(max(shares), 3)}}
    return {"steps_between_exchanges": round(between, 2),
            "changes_by_age_in_steps": collections.Counter(sorted(map(int, ages))),
            **(gpu if options.pretended_gpu else {}),
            "samples_per_second_ratio": round(ratio, 3), "exchange": report["exchange"]}


def main():
    options = arguments()
    if options.role:
        return run_on_two_nodes(options) if options.role == "nodes" else train(options)
    [plain], _ = measure(options, 0)
    for nodes in options.nodes:
        print(json.dumps({"nodes": nodes, **figures(options, plain, *measure(options, nodes))}), flush=True)


if __name__ == "__main__":
    main()
