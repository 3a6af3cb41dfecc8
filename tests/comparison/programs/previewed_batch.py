"""Each epoch first looks at a batch, as for a picture in a log, and keeps that iterator."""

import torch

import grapevine

torch.manual_seed(0)
inputs = torch.randn(800, 8)
loader = grapevine.loader(torch.utils.data.TensorDataset(inputs, inputs.sum(1, keepdim=True)), 8)
model = torch.nn.Linear(8, 1)
optimizer = torch.optim.SGD(model.parameters(), 0.05)
scheduler = torch.optim.lr_scheduler.CosineAnnealingLR(optimizer, 300)
grapevine.join(model, optimizer, scheduler)
for epoch in grapevine.epochs(3):
    iterator = iter(loader)
    print(epoch, next(iterator)[0].mean().item())
    for batch, targets in loader:
        optimizer.zero_grad()
        torch.nn.functional.mse_loss(model(batch), targets).backward()
        optimizer.step()
        scheduler.step()
grapevine.finish()

assert scheduler.last_epoch == 300, scheduler.last_epoch
assert (model.weight - 1).abs().max() < 0.05, model.weight
