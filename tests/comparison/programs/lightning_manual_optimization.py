"""A module that steps two optimisers itself."""

import lightning
import torch


class Model(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.layer = torch.nn.Linear(8, 1)
        self.automatic_optimization = False

    def loss(self, inputs):
        return torch.nn.functional.mse_loss(self.layer(inputs), inputs.sum(1, keepdim=True))

    def training_step(self, inputs):
        self.manual_backward(self.loss(inputs))
        for optimizer in self.optimizers():
            optimizer.step()
            optimizer.zero_grad()

    def configure_optimizers(self):
        return [torch.optim.SGD([self.layer.weight], 0.03), torch.optim.Adam([self.layer.bias], 0.01)]


torch.manual_seed(0)
model, loader = Model(), torch.utils.data.DataLoader(torch.randn(800, 8), 8)
trainer = lightning.Trainer(max_epochs=3,
                            enable_progress_bar=False, logger=False, enable_checkpointing=False)
trainer.fit(model, loader)

assert trainer.global_step == 600, trainer.global_step
assert (model.layer.weight - 1).abs().max() < 0.05, model.layer.weight
