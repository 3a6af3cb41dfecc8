"""A stream that shuffles with Python's global generator. Each of its samples must be trained on."""
# random: the stream's order comes from the global generator

import pathlib
import random

import torch

import grapevine


class Numbers(torch.utils.data.IterableDataset):
    def __iter__(self):
        return iter(random.sample(range(2000), 2000))


random.seed(0)
torch.manual_seed(0)
loader = grapevine.share(torch.utils.data.DataLoader(Numbers(), batch_size=10), 200)
model = torch.nn.Linear(1, 1)
optimizer = torch.optim.SGD(model.parameters(), 0.01)
grapevine.join(model, optimizer)
for epoch in grapevine.epochs(1):
    for numbers in loader:
        optimizer.zero_grad()
        model(numbers[:, None] / 2000).square().mean().backward()
        optimizer.step()
        with open("seen", "a") as seen:
            print(*numbers.tolist(), file=seen)
grapevine.finish()

assert len(set(pathlib.Path("seen").read_text().split())) == 2000
