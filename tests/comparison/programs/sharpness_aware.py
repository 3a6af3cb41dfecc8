"""SAM in an own loop: the script calls two methods of a wrapper, and only its inner optimiser makes a step."""

import torch

import grapevine


class Sam(torch.optim.Optimizer):
    def __init__(self, parameters, lr):
        super().__init__(parameters, {"lr": lr})
        self.inner = torch.optim.SGD(self.param_groups, lr)
        self.param_groups, self.moves = self.inner.param_groups, []

    def go_uphill(self):
        self.moves = [(each.data, 0.01 * each.grad.sign()) for each in self.param_groups[0]["params"]]
        for each, move in self.moves:
            each += move
        self.zero_grad()

    def go_downhill(self):
        for each, move in self.moves:
            each -= move
        self.inner.step()
        self.zero_grad()


torch.manual_seed(0)
loader = grapevine.loader(torch.randn(800, 8), batch_size=8)
model = torch.nn.Linear(8, 1)
optimizer = Sam(model.parameters(), 0.03)
grapevine.join(model, optimizer)
for epoch in grapevine.epochs(3):
    for batch in loader:
        for move in (optimizer.go_uphill, optimizer.go_downhill):
            torch.nn.functional.mse_loss(model(batch), batch.sum(1, keepdim=True)).backward()
            move()
grapevine.finish()

assert (model.weight - 1).abs().max() < 0.05, model.weight
