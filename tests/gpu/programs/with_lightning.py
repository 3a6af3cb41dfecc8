"""An unchanged script of Lightning."""

import lightning
import setting
import torch
from gpt_task import DEVICE, Gpt
from lightning.pytorch.plugins.environments import LightningEnvironment

task = setting.load_task()


class Module(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.gpt = Gpt(task.size)

    def training_step(self, rows, _):
        self.log("loss", loss := self.gpt(rows))
        return loss

    def configure_optimizers(self):
        optimizer = torch.optim.AdamW(self.parameters(), task.size.rate)
        return [optimizer], [{"scheduler": task.schedule(optimizer), "interval": "step"}]


lightning.seed_everything(1)
module = Module()
loader = torch.utils.data.DataLoader(task.samples(2 * task.size.steps * task.size.rows), task.size.rows, shuffle=True)
trainer = lightning.Trainer(max_steps=task.size.steps, devices=1, precision="bf16-mixed" if DEVICE == "cuda" else 32,
                            gradient_clip_val=1.0, enable_progress_bar=False,
                            plugins=[LightningEnvironment()])  # or it starts MPI, where mpi4py is installed
setting.wait_for_the_others()
trainer.fit(module, loader)
setting.write_loss(task.held_out_loss(module.gpt.to(DEVICE)))
