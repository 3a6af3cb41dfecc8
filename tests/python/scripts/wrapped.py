"""The first worker ends as HOW says: while it trains, or after finish() has returned."""

import os
import signal

import torch

import grapevine

HOW = os.environ["HOW"] if os.environ["GRAPEVINE_POD"].endswith("-0-0") else ""

model = torch.nn.Linear(1, 1)
optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
grapevine.join(model, optimizer)
for step in grapevine.steps(20):
    if HOW == "killed" and step >= 5:
        os.kill(os.getpid(), signal.SIGKILL)
    optimizer.zero_grad()
    model(torch.ones(1)).square().sum().backward()
    optimizer.step()
grapevine.finish()
if HOW == "raises":
    raise OSError("cannot save")
with open(os.environ["SAVED"], "a") as saved:
    print(os.environ["GRAPEVINE_POD"][-3:], file=saved)
if HOW == "os._exit":
    os._exit(0)
