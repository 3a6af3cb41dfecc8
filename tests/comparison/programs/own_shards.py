"""The job lets each worker read its own shards of a stream."""
# set: script.ownShards=true

import datasets
import torch

import grapevine

torch.manual_seed(0)
inputs = torch.randn(2400, 8)
stream = datasets.Dataset.from_dict({"row": range(2400)}).to_iterable_dataset(num_shards=12)
loader = grapevine.share(torch.utils.data.DataLoader(stream, batch_size=8), 300)
model = torch.nn.Linear(8, 1)
optimizer = torch.optim.SGD(model.parameters(), 0.03)
grapevine.join(model, optimizer)
for epoch in grapevine.epochs(1):
    for batch in loader:
        samples = inputs[batch["row"]]
        optimizer.zero_grad()
        torch.nn.functional.mse_loss(model(samples), samples.sum(1, keepdim=True)).backward()
        optimizer.step()
grapevine.finish()

assert (model.weight - 1).abs().max() < 0.05, model.weight
