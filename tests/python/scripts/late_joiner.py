"""Two workers on a slow link, of which the second joins after the first one's steps. It writes what it starts with."""

import json
import os
import pathlib
import subprocess
import time

import torch

import grapevine
from grapevine._job import note_loop

HOW, STEPPED = os.environ["HOW"], pathlib.Path("stepped")
is_late = grapevine.status().member == 2
torch.manual_seed(is_late and HOW == "other weights")
model = torch.nn.Linear(1, 1, bias=False)
model.weight.data.zero_()
model.ballast = torch.nn.Parameter(torch.randn(250_000))
model.frozen = torch.nn.Parameter(torch.zeros(1000), requires_grad=False)
model.register_buffer("scale", torch.ones(1))
model.register_buffer("flag", torch.tensor(False))
model.norm = torch.nn.BatchNorm1d(1)
optimizer = torch.optim.SGD(model.parameters(), lr=1, momentum=0.5)
grapevine.join(model, optimizer)
note_loop()  # the others may run the top of the script
while is_late and not STEPPED.exists():
    time.sleep(0.05)
for own, _ in enumerate(grapevine.steps(1000)):
    if is_late and own == 0:
        pathlib.Path("start.json").write_text(json.dumps({
            "trained": bool(optimizer.state), "frozen": model.frozen[0].item(), "lr": optimizer.param_groups[0]["lr"]}))
        subprocess.run("tc qdisc del dev lo root".split(), check=True)
    if not is_late and own == 0 and HOW == "sets weights":
        model.ballast.data.normal_()
    if not is_late and own == 5:
        model.frozen.fill_(3)
        model.scale.fill_(1.1 if HOW == "sets a buffer" else 1)
        model.flag.fill_(HOW == "sets a flag")
        model.norm(torch.randn(4, 1))
        optimizer.param_groups[0]["lr"] = 0.5
    optimizer.zero_grad()
    (model.weight - 1).square().sum().mul(0.1).backward()
    optimizer.step()
    if not is_late and own == (500 if HOW == "half done" else 20):
        subprocess.run("tc qdisc add dev lo root tbf rate 2mbit burst 4kb latency 100ms".split(), check=True)
        STEPPED.touch()
        while grapevine.status().members < 2:
            time.sleep(0.05)
    time.sleep(0.002)
grapevine.finish(lambda: {"weight": model.weight.item()})
