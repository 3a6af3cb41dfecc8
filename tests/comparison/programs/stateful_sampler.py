"""A sampler shuffles its list in place after each pass, with a generator of its own."""

import pathlib
import random

import torch

import grapevine


class Sampler(torch.utils.data.Sampler):
    def __init__(self, size):
        self.indices, self.random = list(range(size)), random.Random(0)

    def __len__(self):
        return len(self.indices)

    def __iter__(self):
        yield from self.indices
        self.random.shuffle(self.indices)


torch.manual_seed(0)
inputs = torch.randn(400, 8)
loader = grapevine.share(torch.utils.data.DataLoader(range(400), 8, sampler=Sampler(400)))
model = torch.nn.Linear(8, 1)
optimizer = torch.optim.SGD(model.parameters(), 0.05)
grapevine.join(model, optimizer)
for epoch in grapevine.epochs(8):
    for rows in loader:
        optimizer.zero_grad()
        torch.nn.functional.mse_loss(model(inputs[rows]), inputs[rows].sum(1, keepdim=True)).backward()
        optimizer.step()
        with open("trained", "a") as trained:
            print(*rows.tolist(), file=trained)
grapevine.finish()

trained = pathlib.Path("trained").read_text().split()
assert min(trained.count(str(row)) for row in range(400)) >= 8
assert (model.weight - 1).abs().max() < 0.05, model.weight
