"""A user's script whose every step moves its only weight by the learning rate. It measures how far that is."""

import os
import time

import torch

import grapevine

loader = grapevine.loader(torch.zeros(int(os.environ["STEPS"])), batch_size=1)
model = torch.nn.Linear(1, 1, bias=False)
torch.nn.init.zeros_(model.weight)
optimizer = torch.optim.SGD(model.parameters(), lr=1)
grapevine.join(model, optimizer, lr_scale="none", every=1e5)  # scripts compute it, so it need not be an int

for _ in grapevine.epochs(1):
    while grapevine.status().members < 2:
        time.sleep(0.05)
    for _ in loader:
        time.sleep(0.01)
        model.weight.grad = -torch.ones_like(model.weight)
        optimizer.step()
grapevine.finish(lambda: {"mean": model.weight.item()})
