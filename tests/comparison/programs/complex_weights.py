"""A layer with complex weights, as in a Fourier neural operator."""

import torch

import grapevine

torch.manual_seed(0)
loader = grapevine.loader(torch.fft.rfft(torch.randn(800, 6)), batch_size=8)
model = torch.nn.Linear(4, 4, dtype=torch.cfloat)
optimizer = torch.optim.Adam(model.parameters(), 0.02)
grapevine.join(model, optimizer)
for epoch in grapevine.epochs(3):
    for batch in loader:
        optimizer.zero_grad()
        (model(batch) - 1j * batch).abs().square().mean().backward()
        optimizer.step()
grapevine.finish()

assert (model.weight - 1j * torch.eye(4)).abs().max() < 0.1, model.weight
