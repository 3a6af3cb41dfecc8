"""Each worker zeroes the smaller half of the weights once, at the same step but not at the same time."""

import sys
import time

import torch

import grapevine

torch.manual_seed(0)
model = torch.nn.Linear(16, int(sys.argv[1]), bias=False)
optimizer = torch.optim.Adam(model.parameters(), 1e-5, fused=True)
grapevine.join(model, optimizer)
weights, pruned = model.weight.data, False
for step in grapevine.steps(120):
    while step == 0 and grapevine.status().members < 2:
        time.sleep(0.05)
    optimizer.zero_grad()
    model(torch.randn(2, 16, generator=torch.Generator().manual_seed(step + 1000 * grapevine.status().member))
          ).square().mean().backward()
    optimizer.step()
    time.sleep(0.01)
    if step >= 80 and not pruned:
        pruned = True
        weights[weights.abs() < weights.abs().median()] = 0
grapevine.finish(lambda: {"near_zero": (weights.abs() < 0.002).float().mean().item()})
