"""A queue of unit vectors in a buffer, as in MoCo, which must not be averaged."""

import torch

import grapevine

torch.manual_seed(0)
loader = grapevine.loader(torch.randn(800, 16), batch_size=8)
model = torch.nn.Linear(16, 16)
model.register_buffer("queue", torch.nn.functional.normalize(torch.randn(256, 16)))
optimizer = torch.optim.SGD(model.parameters(), 0.01)
grapevine.join(model, optimizer)
for epoch in grapevine.epochs(3):
    for batch in loader:
        keys = torch.nn.functional.normalize(model(batch))
        optimizer.zero_grad()
        (keys @ model.queue.T).logsumexp(1).mean().backward()
        optimizer.step()
        model.queue = torch.cat([model.queue[len(keys):], keys.detach()])
grapevine.finish()

assert (model.queue.norm(dim=1) - 1).abs().max() < 1e-4, model.queue.norm(dim=1)
