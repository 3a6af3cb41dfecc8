"""Each batch is used for several steps, as a rollout is in PPO."""

import torch

import grapevine

torch.manual_seed(0)
loader = grapevine.loader(torch.randn(1600, 8), batch_size=32)
model = torch.nn.Linear(8, 1)
optimizer = torch.optim.Adam(model.parameters(), 0.02, eps=1e-5)
grapevine.join(model, optimizer)
for epoch in grapevine.epochs(2):
    for rollout in loader:
        for part in rollout.chunk(4):
            optimizer.zero_grad()
            torch.nn.functional.mse_loss(model(part), part.sum(1, keepdim=True)).backward()
            optimizer.step()
grapevine.finish()

assert (model.weight - 1).abs().max() < 0.1, model.weight
