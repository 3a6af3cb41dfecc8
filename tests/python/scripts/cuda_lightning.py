"""A user's script with Lightning on a GPU."""

import cuda_task
import lightning
import torch

import grapevine.lightning


class Module(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.network = cuda_task.Network()

    def training_step(self, batch, _):
        return self.network(**batch)["loss"]

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), lr=cuda_task.RATE)


module = Module()
trainer = lightning.Trainer(max_epochs=cuda_task.EPOCHS, accelerator="cuda", devices=1, logger=False,
                            enable_checkpointing=False, enable_progress_bar=False, enable_model_summary=False,
                            callbacks=[grapevine.lightning.GossipCallback(module.network.accuracy)])
cuda_task.wait_for_the_other_worker()
trainer.fit(module, torch.utils.data.DataLoader(cuda_task.SAMPLES, batch_size=cuda_task.BATCH, shuffle=True))
assert module.device.type == "cpu", "Lightning leaves the module there"
