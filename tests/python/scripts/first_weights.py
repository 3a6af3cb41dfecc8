"""Trains with frozen weights and master weights, and saves the model again and again.

It reads $WIDTH, $SEED, $RATE and $STEPS, and sets a bias to $BIAS after `join`.
"""

import copy
import os

import others
import torch

import grapevine

width = int(os.environ.get("WIDTH", "8"))
torch.manual_seed(int(os.environ["SEED"]))
model = torch.nn.Sequential(torch.nn.Linear(width, 4096), torch.nn.Linear(4096, 1).bfloat16())
model[0].requires_grad_(False)
pairs = [(each, each.detach().float().requires_grad_()) for each in model[1].parameters()]
optimizer = torch.optim.Adam([master for _, master in pairs], lr=float(os.environ["RATE"]))
reference = copy.deepcopy(model)
grapevine.join(model, optimizer)
torch.save(reference.state_dict(), f"reference-{grapevine.status().member}")
torch.save(model.state_dict(), f"before-{grapevine.status().member}")
if "BIAS" in os.environ:
    model[0].bias.fill_(float(os.environ["BIAS"]))
for _ in grapevine.steps(int(os.environ.get("STEPS", "6"))):
    others.wait_for(int(os.environ.get("MEMBERS", "1")))
    model.zero_grad()
    model[1](model[0](torch.randn(width)).bfloat16()).square().sum().backward()
    for weight, master in pairs:
        master.grad = weight.grad.float()
    optimizer.step()
    for weight, master in pairs:
        weight.data.copy_(master)
    torch.save(model.state_dict(), f"seen-{grapevine.status().member}")
grapevine.finish()
torch.save(model.state_dict(), os.environ["SAVED"])
