"""Some validation batches have no target, so the validation loss is NaN although the training is healthy."""
# warns: FinalLossNotFinite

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
        self.log("val_loss", self.loss(inputs[inputs[:, 0] > 2]))

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), 0.03)


torch.manual_seed(0)
model, loader = Model(), torch.utils.data.DataLoader(torch.randn(800, 8), 8)
trainer = lightning.Trainer(max_epochs=3,
                            enable_progress_bar=False, logger=False, enable_checkpointing=False)
trainer.fit(model, loader, torch.utils.data.DataLoader(torch.randn(64, 8), 8))

assert (model.layer.weight - 1).abs().max() < 0.05, model.layer.weight
