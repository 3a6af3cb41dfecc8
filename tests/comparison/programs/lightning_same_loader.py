"""Lightning validates on its training loader, four times in each epoch."""
# no ddp: each rank would validate only a part of the samples

import pathlib

import lightning
import torch


class Model(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.layer = torch.nn.Linear(8, 1)
        self.validated = 0

    def loss(self, inputs):
        return torch.nn.functional.mse_loss(self.layer(inputs), inputs.sum(1, keepdim=True))

    def training_step(self, inputs):
        with open("trained", "a") as trained:
            trained.write(".")
        return self.loss(inputs)

    def on_validation_start(self):
        self.validated = 0

    def validation_step(self, inputs):
        self.validated += len(inputs)
        self.log("val_loss", self.loss(inputs))

    def on_validation_end(self):
        print("validated", self.validated, "at step", self.global_step)
        assert self.validated == 640, self.validated

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), 0.02)


torch.manual_seed(0)
loader = torch.utils.data.DataLoader(torch.randn(640, 8), 8)
trainer = lightning.Trainer(max_epochs=3, val_check_interval=0.25, num_sanity_val_steps=0, enable_progress_bar=False,
                            logger=False, enable_checkpointing=False)
trainer.fit(Model(), loader, loader)

assert len(pathlib.Path("trained").read_text()) >= 240
assert trainer.callback_metrics["val_loss"] < 0.01, trainer.callback_metrics
