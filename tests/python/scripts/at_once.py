"""A user's script that exchanges rarely. Each member adds its id to the only weight, and notes when peers change it."""

import os
import pathlib
import time

import torch

import grapevine

EVERY = 50
loader = grapevine.loader(torch.zeros(16 * EVERY), batch_size=1)
model = torch.nn.Linear(1, 1, bias=False)
optimizer = torch.optim.SGD(model.parameters(), lr=1)
grapevine.join(model, optimizer, lr_scale="none", every=EVERY)

for _ in grapevine.epochs(1):
    while grapevine.status().members < 2:
        time.sleep(0.05)
    member, before = grapevine.status().member, model.weight.item()
    for _ in loader:
        time.sleep(0.01)
        model.weight.grad = torch.full_like(model.weight, -member)
        optimizer.step()
        changed, before = abs(model.weight.item() - before - member) > 0.01, model.weight.item()
        with open(pathlib.Path(os.environ["TRAINED"], str(member)), "a") as notes:
            print(grapevine.status().exchanges, int(changed), file=notes)
grapevine.finish()
