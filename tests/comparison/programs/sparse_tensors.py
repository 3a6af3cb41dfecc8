"""An embedding with sparse gradients and momentum, and a sparse matrix in a buffer."""

import torch

import grapevine

torch.manual_seed(0)
loader = grapevine.loader(torch.arange(800) % 20, batch_size=8)
model = torch.nn.Embedding(20, 4, sparse=True)
model.register_buffer("mix", torch.eye(4).to_sparse())
optimizer = torch.optim.SGD(model.parameters(), 0.3, momentum=0.5)
grapevine.join(model, optimizer)
for epoch in grapevine.epochs(4):
    for batch in loader:
        optimizer.zero_grad()
        (model.mix @ model(batch).T - 1).square().mean().backward()
        optimizer.step()
grapevine.finish()

assert (model.weight - 1).abs().max() < 0.2, model.weight
