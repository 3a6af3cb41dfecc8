"""Lightning's ModelPruning renames a parameter and masks more of it after each epoch."""

import lightning
import torch


class Model(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.layer = torch.nn.Linear(8, 1)

    def training_step(self, inputs):
        return torch.nn.functional.mse_loss(self.layer(inputs), inputs[:, :2].sum(1, keepdim=True))

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), 0.03)


torch.manual_seed(0)
model, loader = Model(), torch.utils.data.DataLoader(torch.randn(800, 8), 8)
pruning = lightning.pytorch.callbacks.ModelPruning("l1_unstructured", amount=0.25, parameter_names=["weight"],
                                                   use_lottery_ticket_hypothesis=False)
trainer = lightning.Trainer(max_epochs=3, callbacks=[pruning],
                            enable_progress_bar=False, logger=False, enable_checkpointing=False)
trainer.fit(model, loader)

assert (model.layer.weight == 0).sum() >= 2, model.layer.weight
assert (model.layer.weight[0, :2] - 1).abs().max() < 0.05, model.layer.weight
