"""A moving average of the weights, which new workers get from the others."""

import torch

import grapevine

torch.manual_seed(0)
loader = grapevine.loader(torch.randn(800, 8), batch_size=8)
model = torch.nn.Linear(8, 1)
average = torch.optim.swa_utils.AveragedModel(model, multi_avg_fn=torch.optim.swa_utils.get_ema_multi_avg_fn(0.95))
optimizer = torch.optim.SGD(model.parameters(), 0.05)
grapevine.join(model, optimizer, average)
for epoch in grapevine.epochs(3):
    for batch in loader:
        optimizer.zero_grad()
        torch.nn.functional.mse_loss(model(batch), batch.sum(1, keepdim=True)).backward()
        optimizer.step()
        average.update_parameters(model)
grapevine.finish()

assert (average.module.weight - 1).abs().max() < 0.1, average.module.weight
