"""A user's script whose final model differs from the other workers'. FULL says whose disk is full: chief or all."""

import os
import resource
import time

import torch

import grapevine


def fill_disk():
    resource.prlimit(grapevine._here().connection.group._sidecar._process.pid, resource.RLIMIT_FSIZE, (2**20, 2**20))


def evaluate():
    fill_disk()
    model.weight.data.fill_(7)
    return {"loss": 1.0}


model = torch.nn.Linear(1000, 700)
model.bias.requires_grad_(False)
optimizer = torch.optim.SGD([model.weight], lr=0.1, momentum=0.9)
loader = grapevine.loader(torch.ones(12, 1000), batch_size=1)
grapevine.join(model, optimizer)
for _ in grapevine.epochs(1):
    while grapevine.status().members < 3:
        time.sleep(0.02)
    if os.environ["FULL"] == "all":
        fill_disk()
    for batch in loader:
        optimizer.zero_grad()
        model(batch).mean().backward()
        optimizer.step()
grapevine.finish(evaluate)
with open("model.pt", "xb") as file:
    torch.save(model.state_dict(), file)
