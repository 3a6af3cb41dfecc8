"""Reads and lowers the learning rate in `training_step`, which Lightning calls inside of the optimiser's step."""

import lightning
import torch


class Model(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.layer = torch.nn.Linear(8, 1)

    def training_step(self, inputs):
        group = self.trainer.optimizers[0].param_groups[0]
        assert group["lr"] in (0.03, 0.003), group["lr"]
        if self.current_epoch >= 2:
            group["lr"] = 0.003
        return torch.nn.functional.mse_loss(self.layer(inputs), inputs.sum(1, keepdim=True))

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), 0.03)


torch.manual_seed(0)
model, loader = Model(), torch.utils.data.DataLoader(torch.randn(800, 8), 8)
trainer = lightning.Trainer(max_epochs=4, enable_progress_bar=False, logger=False, enable_checkpointing=False)
trainer.fit(model, loader)

assert trainer.optimizers[0].param_groups[0]["lr"] == 0.003
assert (model.layer.weight - 1).abs().max() < 0.05, model.layer.weight
