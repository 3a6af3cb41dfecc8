"""Raises a weight by 1 in each step. It writes down the weight after `join`, and those of two copies at the end."""

import copy
import os

import torch

import grapevine

model = torch.nn.Linear(1, 1, bias=False)
torch.nn.init.zeros_(model.weight)
optimizer = torch.optim.SGD(model.parameters(), float(os.environ.get("RATE", 100)))
grapevine.join(model, optimizer, reference := copy.deepcopy(model))
reference.load_state_dict(model.state_dict())
later = copy.deepcopy(model)
for _ in grapevine.steps(int(os.environ["STEPS"])):
    optimizer.zero_grad()
    (-model.weight.sum()).backward()
    optimizer.step()
grapevine.finish()
with open(os.environ["SAVED"], "a") as file:
    print(*(round(each.weight.item()) for each in (reference, later, model)), file=file)
