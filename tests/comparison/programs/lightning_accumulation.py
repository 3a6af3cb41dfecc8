"""Lightning accumulates gradients, and a hook acts at each multiple of 25 steps."""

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

    def on_train_batch_end(self, outputs, batch, index):
        if self.global_step % 25 == 0 and self.global_step > 0:
            print("a multiple:", self.global_step)

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), 0.05)


torch.manual_seed(0)
model, loader = Model(), torch.utils.data.DataLoader(torch.randn(800, 8), 8)
trainer = lightning.Trainer(max_epochs=4, accumulate_grad_batches=2,
                            enable_progress_bar=False, logger=False, enable_checkpointing=False)
trainer.fit(model, loader)

assert (model.layer.weight - 1).abs().max() < 0.05, model.layer.weight
