"""A user's script whose data set is a stream, with a scheduler that is stepped for each batch."""

import os

import others
import torch

import grapevine


class Stream(torch.utils.data.IterableDataset):
    def __iter__(self):
        while True:
            x = torch.randn(3)
            yield x, x.sum().unsqueeze(0)


torch.manual_seed(1)
model = torch.nn.Linear(3, 1)
optimizer = torch.optim.AdamW(model.parameters(), lr=0.1)
scheduler = torch.optim.lr_scheduler.LinearLR(optimizer, 1, 0.01, total_iters=400)
batches = grapevine.share(torch.utils.data.DataLoader(Stream(), batch_size=8), length=100)
grapevine.join(model, optimizer, scheduler)
turns = 0
for _ in grapevine.epochs(4):
    for x, y in batches:
        others.wait_for(2)
        optimizer.zero_grad()
        torch.nn.functional.mse_loss(model(x), y).backward()
        optimizer.step()
        scheduler.step()
    turns += grapevine.turn()
with open(os.environ["SAVED"], "a") as saved:
    print(turns, scheduler.last_epoch, torch.initial_seed(), file=saved)
grapevine.finish(lambda: {"error": (model.weight - 1).abs().max()})
