"""Epochs count from 1, the last batch of each is short, and a number of steps ends the training."""

import pathlib

import torch

import grapevine

torch.manual_seed(0)
loader = grapevine.loader(torch.randn(404, 8), batch_size=8)
model = torch.nn.Linear(8, 1)
optimizer = torch.optim.SGD(model.parameters(), 0.05)
scheduler = torch.optim.lr_scheduler.StepLR(optimizer, 1, 0.7)
grapevine.join(model, optimizer, scheduler)
for epoch in grapevine.epochs(10, start=1, max_steps=5 * 51 + 2):
    for batch in loader:
        optimizer.zero_grad()
        torch.nn.functional.mse_loss(model(batch), batch.sum(1, keepdim=True)).backward()
        optimizer.step()
        print("step", grapevine.status().step)
        if grapevine.status().step >= 5 * 51 + 2:
            break
    scheduler.step()
    if grapevine.turn():
        pathlib.Path(f"epoch-{epoch}").touch()
grapevine.finish()

assert sorted(each.name for each in pathlib.Path().glob("epoch-*")) == [f"epoch-{each}" for each in range(1, 6)]
assert scheduler.last_epoch == 5
assert (model.weight - 1).abs().max() < 0.05, model.weight
