"""A binary network sets its weights from a copy in Lightning's closure, and a hook uses up what a step stored."""

import lightning
import torch


class Model(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.layer = torch.nn.Linear(8, 1, bias=False)
        self.real, self.losses = None, []

    def training_step(self, inputs):
        if self.real is None:
            self.real = self.layer.weight.data.clone()
        self.layer.weight.data = self.real.sign()
        loss = torch.nn.functional.mse_loss(self.layer(inputs), inputs @ SIGNS.T)
        self.losses.append(loss.item())
        return loss

    def on_before_optimizer_step(self, optimizer):
        self.layer.weight.data.copy_(self.real)

    def on_train_batch_end(self, outputs, batch, index):
        self.real.copy_(self.layer.weight.data.clamp_(-1, 1))
        self.log("last_loss", self.losses.pop())

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), 0.01)


SIGNS = torch.tensor([[1.0, -1.0] * 4])
torch.manual_seed(0)
model, loader = Model(), torch.utils.data.DataLoader(torch.randn(800, 8), 8)
trainer = lightning.Trainer(max_epochs=3, enable_progress_bar=False, logger=False, enable_checkpointing=False)
trainer.fit(model, loader)

assert model.layer.weight.sign().equal(SIGNS) and not model.losses, model.layer.weight
