"""A codebook in a buffer follows its inputs by a moving average. Other workers take the chief's."""

import torch

import grapevine

torch.manual_seed(0)
centres = 4 * torch.eye(4)
loader = grapevine.loader(centres.repeat(200, 1) + 0.1 * torch.randn(800, 4), batch_size=8)
model = torch.nn.Linear(4, 4)
model.register_buffer("codes", torch.eye(4))
optimizer = torch.optim.Adam(model.parameters(), 0.02)
grapevine.join(model, optimizer)
for epoch in grapevine.epochs(3):
    for batch in loader:
        nearest = torch.cdist(batch, model.codes).argmin(1)
        optimizer.zero_grad()
        torch.nn.functional.mse_loss(model(model.codes[nearest]), batch).backward()
        optimizer.step()
        model.codes.index_add_(0, nearest, 0.05 * (batch - model.codes[nearest]))
grapevine.finish()

assert (model.codes - centres).abs().max() < 0.2, model.codes
