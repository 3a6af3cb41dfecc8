"""The training batches come from an iterable that is no DataLoader, as with WebDataset."""
# no ddp: each rank would read all of its batches

import lightning
import torch


class Batches:
    def __init__(self, samples):
        self.samples = samples

    def __iter__(self):
        return iter(self.samples.split(8))


class Model(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.layer = torch.nn.Linear(8, 1)

    def loss(self, inputs):
        return torch.nn.functional.mse_loss(self.layer(inputs), inputs.sum(1, keepdim=True))

    def training_step(self, inputs):
        return self.loss(inputs)

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), 0.03)


torch.manual_seed(0)
model, loader = Model(), Batches(torch.randn(800, 8))
trainer = lightning.Trainer(max_epochs=3, limit_train_batches=100,
                            enable_progress_bar=False, logger=False, enable_checkpointing=False)
trainer.fit(model, loader)

assert (model.layer.weight - 1).abs().max() < 0.05, model.layer.weight
