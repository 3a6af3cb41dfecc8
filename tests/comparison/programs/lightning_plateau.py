"""Lightning lowers the learning rate whenever the validation loss has not improved."""
# no ddp: other workers get the chief's rate some steps later

import lightning
import torch


class Model(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.layer = torch.nn.Linear(8, 1)

    def loss(self, inputs):
        return torch.nn.functional.mse_loss(self.layer(inputs), inputs.sum(1, keepdim=True))

    def training_step(self, inputs):
        return self.loss(inputs)

    def validation_step(self, inputs):
        self.log("val_loss", self.loss(inputs) + 10)

    def configure_optimizers(self):
        optimizer = torch.optim.SGD(self.parameters(), 0.1)
        scheduler = torch.optim.lr_scheduler.ReduceLROnPlateau(optimizer, factor=0.5, patience=0, threshold=0.5)
        return {"optimizer": optimizer, "lr_scheduler": {"scheduler": scheduler, "monitor": "val_loss"}}


torch.manual_seed(0)
model, loader = Model(), torch.utils.data.DataLoader(torch.randn(400, 8), 8)
trainer = lightning.Trainer(max_epochs=6, num_sanity_val_steps=0,
                            enable_progress_bar=False, logger=False, enable_checkpointing=False)
trainer.fit(model, loader, torch.utils.data.DataLoader(torch.randn(64, 8), 64))

assert trainer.optimizers[0].param_groups[0]["lr"] <= 0.1 / 4, trainer.optimizers[0].param_groups[0]["lr"]
assert (model.layer.weight - 1).abs().max() < 0.05, model.layer.weight
