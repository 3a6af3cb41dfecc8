"""The script clamps a learned scale after each step, and its forward pass fails unless that is positive."""

import torch

import grapevine

torch.manual_seed(0)
inputs = torch.randn(1600, 4)
loader = grapevine.loader(inputs, batch_size=16)
model = torch.nn.Linear(4, 4)
model.scale = torch.nn.Parameter(torch.linspace(0.5, 5, 100))
optimizer = torch.optim.Adam(model.parameters(), 0.02)
grapevine.join(model, optimizer)
for epoch in grapevine.epochs(4):
    for batch in loader:
        optimizer.zero_grad()
        spread = torch.distributions.Normal(0, model.scale).stddev.mean()
        (torch.nn.functional.mse_loss(model(batch), batch) + spread).backward()
        optimizer.step()
        model.scale.data.clamp_(min=1e-3)
grapevine.finish()

assert 0 < model.scale[0] < 0.01, model.scale
