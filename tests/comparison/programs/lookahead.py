"""Lookahead around Adam: every sixth step moves the weights halfway back to a slow copy."""

import torch

import grapevine


class Lookahead(torch.optim.Adam):
    def __init__(self, parameters, lr):
        super().__init__(parameters, lr)
        self.slow, self.count = [each.detach().clone() for each in self.param_groups[0]["params"]], 0

    @torch.no_grad()
    def step(self):
        super().step()
        self.count += 1
        if self.count % 6 == 0:
            for fast, slow in zip(self.param_groups[0]["params"], self.slow, strict=True):
                fast.copy_(slow.lerp_(fast, 0.5))


torch.manual_seed(0)
loader = grapevine.loader(torch.randn(800, 8), batch_size=8)
model = torch.nn.Linear(8, 1)
optimizer = Lookahead(model.parameters(), 0.05)
grapevine.join(model, optimizer)
for epoch in grapevine.epochs(4):
    for batch in loader:
        optimizer.zero_grad()
        torch.nn.functional.mse_loss(model(batch), batch.sum(1, keepdim=True)).backward()
        optimizer.step()
grapevine.finish()

assert (model.weight - 1).abs().max() < 0.05, model.weight
