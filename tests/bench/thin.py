#!/usr/bin/env python3
"""Compares a job whose members are behind thin links with the same job on fast ones: a transformer learns a text.

usage: tests/bench/thin.py [OPTIONS] [-- OPTIONS OF grapevine run]    with PyTorch; needs unshare, ip and tc

Each member has a network and a process namespace of its own, so it uses TCP and no shared memory. Its link to a bridge
is limited in both directions, and also carries what it tells the operator. Nothing is set in the script or the job.
"""

import argparse
import json
import math
import os
import pathlib
import pydoc_data.topics
import subprocess
import sys
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
CONTEXT, BATCH = 64, 8

# A member reaches the run's 127.0.0.1 over the bridge, since it has no such address itself.
NETWORK = """
mount -t tmpfs none /run
ip link set lo up
ip link add bridge0 up type bridge
ip address add 10.0.0.254/24 dev bridge0
echo 1 >/proc/sys/net/ipv4/conf/bridge0/route_localnet
for n in $(seq 0 $((MEMBERS - 1))); do
  ip netns add m$n
  ip link add port$n mtu $MTU up master bridge0 type veth peer name eth0 mtu $MTU netns m$n
  ip -n m$n link set eth0 up
  ip -n m$n address add 10.0.0.$((n + 1))/24 dev eth0
  ip -n m$n route add default via 10.0.0.254
  ip netns exec m$n sh -c 'echo 1 >/proc/sys/net/ipv4/conf/eth0/route_localnet'
  [ -z "$TBF" ] || tc qdisc add dev port$n root tbf $TBF
  [ -z "$TBF" ] || tc -n m$n qdisc add dev eth0 root tbf $TBF
done
exec "$@"
"""
MEMBER = """
n=${GRAPEVINE_POD%-*}
n=${n##*-}
export GRAPEVINE_LISTEN=10.0.0.$((n + 1)):0 GRAPEVINE_METRICS=10.0.0.$((n + 1)):0
exec ip netns exec m$n unshare --pid --kill-child "$@"
"""
IN_NETWORK = ["unshare", "--map-root-user", "--net", "--mount", "sh", "-ec", NETWORK, "sh"]  # before `grapevine run`
IN_MEMBER = ["sh", "-ec", MEMBER, "sh"]  # before the command of its script


def network(members: int, megabits: float, mtu: int = 1500, burst: int = 32) -> dict[str, str]:
    """The environment that these two need."""
    return {"MEMBERS": str(members), "MTU": str(mtu),
            "TBF": f"rate {megabits}mbit burst {burst}kb latency 100ms" if megabits else ""}


def arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", type=pathlib.Path, default=ROOT / "build/release")
    parser.add_argument("--members", type=int, default=4)
    parser.add_argument("--megabits", type=float, nargs="+", default=[0, 20], help="a run for each; 0: no limit")
    parser.add_argument("--mtu", type=int, default=1500,
                        help="limiting a link costs this machine's processors time for each packet")
    parser.add_argument("--burst", type=int, default=32, help="kB that a link takes at once; it queues 0.1 s more")
    parser.add_argument("--steps", type=int, default=1600, help="of all members together")
    parser.add_argument("--width", type=int, default=264)
    parser.add_argument("--layers", type=int, default=6)
    parser.add_argument("--no-wait", action="store_true", help="train before all members have joined")
    parser.add_argument("run", nargs="*", help=argparse.SUPPRESS)
    return parser.parse_args()


def train(options):
    """The script of each member."""
    import torch

    import grapevine

    text = "\n".join(pydoc_data.topics.topics.values())
    alphabet = {character: number for number, character in enumerate(sorted(set(text)))}
    characters = torch.tensor([alphabet[character] for character in text])
    seen, held_out = characters.split([len(text) * 9 // 10, len(text) - len(text) * 9 // 10])
    torch.manual_seed(1)
    layer = torch.nn.TransformerEncoderLayer(options.width, 4, 4 * options.width, dropout=0, batch_first=True,
                                             norm_first=True)
    model = torch.nn.ModuleDict({
        "characters": torch.nn.Embedding(len(alphabet), options.width),
        "positions": torch.nn.Embedding(CONTEXT, options.width),
        "layers": torch.nn.TransformerEncoder(layer, options.layers, torch.nn.LayerNorm(options.width), False),
        "out": torch.nn.Linear(options.width, len(alphabet))})
    mask = torch.nn.Transformer.generate_square_subsequent_mask(CONTEXT)

    def loss(pieces):
        x = model.layers(model.characters(pieces[:, :-1]) + model.positions.weight, mask=mask, is_causal=True)
        return torch.nn.functional.cross_entropy(model.out(x).flatten(0, 1), pieces[:, 1:].flatten())

    starts = torch.randint(len(seen) - CONTEXT, (options.steps * BATCH, 1))
    loader = grapevine.loader(seen[starts + torch.arange(CONTEXT + 1)], batch_size=BATCH)
    length, began = len(loader), 0.0
    optimizer = torch.optim.AdamW(model.parameters(), lr=0.001, fused=True)
    schedule = torch.optim.lr_scheduler.LambdaLR(optimizer, lambda step: min(1, (step + 1) / 100) * (
        0.55 + 0.45 * math.cos(math.pi * step / length)))
    grapevine.join(model, optimizer, schedule)
    for _ in grapevine.epochs(1):
        while grapevine.status().members < options.members and not options.no_wait:
            time.sleep(0.05)
        began = began or time.monotonic()
        for pieces in loader:
            optimizer.zero_grad()
            loss(pieces).backward()
            optimizer.step()
            schedule.step()
    seconds = time.monotonic() - began

    @torch.no_grad()
    def evaluate():
        batches = held_out.unfold(0, CONTEXT + 1, CONTEXT)[:512].split(64)
        return {"loss": sum(loss(pieces).item() for pieces in batches) / len(batches), "seconds": seconds,
                "parameters": sum(each.numel() for each in model.parameters())}

    grapevine.finish(evaluate)


def measure(options, megabits, folder):
    command = [*IN_NETWORK, options.build.resolve() / "grapevine", "run", "--workers", str(options.members),
               "--report", "report.json", "--set", "checkpoint.everySeconds=3600", *options.run, "--",
               *IN_MEMBER, sys.executable, pathlib.Path(__file__).resolve(), *sys.argv[1:]]
    environment = {"PYTHONPATH": str(ROOT / "python"), **os.environ,
                   **network(options.members, megabits, options.mtu, options.burst),
                   "GRAPEVINE_WORKER": str(options.build.resolve() / "grapevine-worker")}
    subprocess.run(command, cwd=folder, env=environment, stdin=subprocess.DEVNULL, stdout=sys.stderr, check=True)
    report = json.loads((folder / "report.json").read_text())
    return {"megabits": megabits, "parameters": report["metrics"]["parameters"], "loss": report["loss"],
            "samples_per_second": report["samples"] / report["metrics"]["seconds"],
            "megabytes_sent": sum(each["bytes_sent"] for each in report["per_member"]) / 1e6,
            **{key: report[key] for key in ("exchange", "exchanges", "members", "settled_by", "settling_seconds",
                                            "seconds")}}


def main():
    options = arguments()
    if "GRAPEVINE_POD" in os.environ:
        return train(options)
    first = None
    for megabits in options.megabits:
        with tempfile.TemporaryDirectory() as folder:
            found = measure(options, megabits, pathlib.Path(folder).resolve())
        first = first or found
        ratios = {key: round(found[key] / first[key], 3) for key in ("samples_per_second", "loss")}
        print(json.dumps({**found, "times_the_first": ratios}), flush=True)


if __name__ == "__main__":
    main()
