"""One scheduler warms up by batches and another decays by epochs, as in scripts for object detection."""

import math

import torch

import grapevine

torch.manual_seed(0)
inputs = torch.randn(4800, 4)
loader = grapevine.loader(inputs, batch_size=16)
model = torch.nn.Linear(4, 4)
optimizer = torch.optim.SGD(model.parameters(), 0.1)
decay = torch.optim.lr_scheduler.MultiStepLR(optimizer, [2])
warm_up = torch.optim.lr_scheduler.LinearLR(optimizer, 0.001, total_iters=len(loader) - 1)
grapevine.join(model, optimizer, decay, warm_up)
for epoch in grapevine.epochs(3):
    for batch in loader:
        optimizer.zero_grad()
        torch.nn.functional.mse_loss(model(batch), batch).backward()
        optimizer.step()
        warm_up.step()
        if warm_up.last_epoch >= len(loader):
            assert math.isclose(optimizer.param_groups[0]["lr"], 0.1 if epoch < 2 else 0.01), optimizer
    decay.step()
grapevine.finish()

assert torch.allclose(model.weight, torch.eye(4), atol=0.01), model.weight
