"""The script applies a fixed mask to the weights after each step."""

import torch

import grapevine

torch.manual_seed(0)
inputs = torch.randn(1600, 20)
loader = grapevine.loader(inputs, batch_size=16)
model = torch.nn.Linear(20, 5, bias=False)
mask = (torch.rand(5, 20) < 0.2) | torch.eye(5, 20).bool()
optimizer = torch.optim.Adam(model.parameters(), 0.02)
grapevine.join(model, optimizer)
for epoch in grapevine.epochs(3):
    for batch in loader:
        optimizer.zero_grad()
        torch.nn.functional.mse_loss(model(batch), batch[:, :5] + batch[:, 5:10]).backward()
        optimizer.step()
        model.weight.data *= mask
grapevine.finish()

assert (model.weight[~mask] == 0).all(), model.weight[~mask].abs().max()
assert (model.weight.diagonal() - 1).abs().max() < 0.3, model.weight.diagonal()
