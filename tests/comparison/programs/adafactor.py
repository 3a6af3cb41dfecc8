"""An optimiser that chooses its own learning rate, and has None as that of its groups."""

import torch
from transformers.optimization import Adafactor

import grapevine

torch.manual_seed(0)
inputs = torch.randn(800, 8)
loader = grapevine.loader(inputs, batch_size=16)
model = torch.nn.Linear(8, 1)
optimizer = Adafactor(model.parameters())
grapevine.join(model, optimizer)
with torch.no_grad():
    before = model(inputs).square().mean().item()
for epoch in grapevine.epochs(6):
    for batch in loader:
        optimizer.zero_grad()
        model(batch).square().mean().backward()
        optimizer.step()
grapevine.finish()

with torch.no_grad():
    assert model(inputs).square().mean() < 0.5 * before
