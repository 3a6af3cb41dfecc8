"""A user's script of three members whose second one ends as HOW says. They hand over their steps only at the end.

Each step adds 1 to a weight, so the mean of all models is a third of all steps.
"""

import os
import pathlib
import re
import signal
import subprocess
import threading
import time

import torch

import grapevine

HOW = os.environ["HOW"]


def step():
    optimizer.zero_grad()
    (-model.weight.sum()).backward()
    optimizer.step()
    with open(pathlib.Path(os.environ["TRAINED"]) / str(member), "a") as trained:
        trained.write(".")


def wait_for_members():
    while grapevine.status().members < 3:
        time.sleep(0.02)


def slow_down_link():
    subprocess.run("tc qdisc add dev lo root tbf rate 80mbit burst 256kb limit 1mb".split(), check=True)


def cut_off_members():
    """No packet reaches the port of a member. They still reach the coordinator."""
    logs = "".join(each.read_text() for each in pathlib.Path().glob("checkpoints/*/logs/*"))
    drops = [f"add pref 1 dport {port} blackhole" for port in set(re.findall(r"with address \S+:(\d+)", logs))]
    for rule in ["add pref 2 lookup local", "del pref 0", *drops]:
        subprocess.run(["ip", "rule", *rule.split()], check=True)


def bytes_on_link():
    return int(pathlib.Path("/proc/net/dev").read_text().partition("lo:")[2].split()[0])


def die_during_average(bytes_before):
    """Once the link has carried one model, of the four that the average sends."""
    while bytes_on_link() - bytes_before < model.ballast.nbytes:
        time.sleep(0.02)
    grapevine._here().connection.group._sidecar._process.kill()
    os.kill(os.getpid(), signal.SIGKILL)


def train():
    steps = 0
    for _ in grapevine.epochs(1000 if HOW == "never" else 1):
        if steps == 0:
            wait_for_members()
        for _ in loader:
            step()
            steps += 1
            time.sleep(0.005 * member)
            if member == 2 and steps == 20 and HOW == "early":
                return
            if member == 2 and steps == 20 and HOW == "never":
                keeper = pathlib.Path(f"/proc/{os.getppid()}/stat").read_text().rpartition(")")[2].split()
                os.kill(int(keeper[1]), signal.SIGINT)  # as Ctrl-C: to the keeper's parent, grapevine run
        while member == 2 and steps >= 20 and HOW == "never":
            time.sleep(1)


loader = grapevine.loader(torch.utils.data.TensorDataset(torch.zeros(3000, 1)), batch_size=1 if HOW == "never" else 10)
model = torch.nn.Linear(1, 1, bias=False)
model.weight.data.zero_()
model.ballast = torch.nn.Parameter(torch.zeros(int(os.environ.get("BALLAST", "1"))))
optimizer = torch.optim.SGD(model.parameters(), lr=1)
grapevine.join(model, optimizer, every=100_000, lr_scale="none")
member = grapevine.status().member
train()
if member == 2:
    if HOW == "apart":
        cut_off_members()
    if HOW in ("late", "apart"):
        time.sleep(2)
        step()
    if HOW == "killed":
        slow_down_link()
        threading.Thread(target=die_during_average, args=[bytes_on_link()], daemon=True).start()
grapevine.finish(lambda: {"mean": model.weight.item()})
