"""The batches are slices of one long text, and the loop goes through their offsets."""

import pathlib

import torch

import grapevine

torch.manual_seed(0)
text = torch.randn(800, 8)
offsets = grapevine.share(range(0, 800, 8))
model = torch.nn.Linear(8, 1)
optimizer = torch.optim.SGD(model.parameters(), 0.05)
grapevine.join(model, optimizer)
for epoch in grapevine.epochs(3):
    for offset in offsets:
        batch = text[offset:offset + 8]
        optimizer.zero_grad()
        torch.nn.functional.mse_loss(model(batch), batch.sum(1, keepdim=True)).backward()
        optimizer.step()
        with open("trained", "a") as trained:
            print(offset, file=trained)
grapevine.finish()

trained = pathlib.Path("trained").read_text().split()
assert all(trained.count(str(each)) >= 3 for each in range(0, 800, 8)), trained
assert (model.weight - 1).abs().max() < 0.05, model.weight
