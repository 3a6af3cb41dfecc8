"""Each worker zeroes the smaller half of the weights once, at the same place in its loop but not at the same time.

usage: prunes_once.py ROWS SLOWDOWN    the latter of the second worker
"""

import sys
import time

import torch

import grapevine

torch.manual_seed(0)
model = torch.nn.Linear(16, int(sys.argv[1]), bias=False)
optimizer = torch.optim.Adam(model.parameters(), 1e-6, fused=True)
loader = grapevine.loader(torch.randn(160, 16), batch_size=2)
grapevine.join(model, optimizer)
weights, pruned = model.weight.data, False
for epoch in grapevine.epochs(3):
    while epoch == 0 and grapevine.status().members < 2:
        time.sleep(0.05)
    for batch in loader:
        optimizer.zero_grad()
        model(batch).square().mean().backward()
        optimizer.step()
        time.sleep(0.01 * (int(sys.argv[2]) if grapevine.status().member == 2 else 1))
        if epoch == 2 and not pruned:
            pruned = True
            weights[weights.abs() < weights.abs().median()] = 0
grapevine.finish(lambda: {"near_zero": (weights.abs() < 0.0005).float().mean().item()})
