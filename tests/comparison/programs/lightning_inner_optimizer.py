"""An optimiser that calls its closure twice, and lets an inner one make the step."""

import lightning
import torch


class TwoPass(torch.optim.Optimizer):
    def __init__(self, parameters):
        self.inner = torch.optim.SGD(parameters, 0.03)
        super().__init__(self.inner.param_groups, self.inner.defaults)

    def step(self, closure):
        loss = closure()
        moves = [(each.data, 0.01 * each.grad.sign()) for each in self.param_groups[0]["params"]]
        for each, move in moves:
            each += move
        closure()
        for each, move in moves:
            each -= move
        self.inner.step()
        return loss


class Model(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.layer = torch.nn.Linear(8, 1)

    def loss(self, inputs):
        return torch.nn.functional.mse_loss(self.layer(inputs), inputs.sum(1, keepdim=True))

    def training_step(self, inputs):
        return self.loss(inputs)

    def configure_optimizers(self):
        return TwoPass(self.parameters())


torch.manual_seed(0)
model, loader = Model(), torch.utils.data.DataLoader(torch.randn(800, 8), 8)
trainer = lightning.Trainer(max_epochs=3,
                            enable_progress_bar=False, logger=False, enable_checkpointing=False)
trainer.fit(model, loader)

assert (model.layer.weight - 1).abs().max() < 0.05, model.layer.weight
