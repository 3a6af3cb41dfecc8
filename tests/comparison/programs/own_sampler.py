"""The script's own batch sampler groups samples by their length, and a GradScaler makes the steps."""

import torch

import grapevine

torch.manual_seed(0)
samples = [torch.randn(1 + number % 5, 8) for number in range(800)]
order = sorted(range(800), key=lambda number: len(samples[number]))
batches = [order[first:first + 8] for first in range(0, 800, 8)]
loader = grapevine.share(torch.utils.data.DataLoader(samples, batch_sampler=batches))
model = torch.nn.Linear(8, 1)
optimizer = torch.optim.SGD(model.parameters(), 0.03)
scaler = torch.amp.GradScaler("cpu")
grapevine.join(model, optimizer, scaler)
for epoch in grapevine.epochs(3):
    for batch in loader:
        optimizer.zero_grad()
        scaler.scale(torch.nn.functional.mse_loss(model(batch), batch.sum(2, keepdim=True))).backward()
        scaler.step(optimizer)
        scaler.update()
grapevine.finish()

assert (model.weight - 1).abs().max() < 0.05, model.weight
