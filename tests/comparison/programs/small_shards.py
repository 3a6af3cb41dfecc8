"""Two interleaved streams whose shards are smaller than a batch, which must still be full."""

import datasets
import torch

import grapevine

torch.manual_seed(0)
inputs = torch.randn(3200, 8)
sources = [datasets.Dataset.from_dict({"row": range(first, first + 1600)}).to_iterable_dataset(num_shards=160)
           for first in (0, 1600)]
stream = datasets.interleave_datasets(sources)
loader = grapevine.share(torch.utils.data.DataLoader(stream, batch_size=16, drop_last=True), 199)
model = torch.nn.Linear(8, 1)
optimizer = torch.optim.SGD(model.parameters(), 0.05)
grapevine.join(model, optimizer)
for epoch in grapevine.epochs(1):
    for batch in loader:
        assert (batch["row"] < 1600).sum() == 8, batch
        samples = inputs[batch["row"]]
        optimizer.zero_grad()
        torch.nn.functional.mse_loss(model(samples), samples.sum(1, keepdim=True)).backward()
        optimizer.step()
grapevine.finish()

assert (model.weight - 1).abs().max() < 0.05, model.weight
