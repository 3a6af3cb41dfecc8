"""A user's script with Lightning.

The argument is JSON: options of the Trainer, and four of this script. `lost`: after so many validations of the job,
and once all workers train, the process that makes the next one gets `signal`. `callback`: it compiles its model and
passes a GossipCallback; otherwise it knows nothing of Grapevine. `late`: the worker with id 1 joins only when another
one has validated.
"""

import json
import os
import pathlib
import sys
import time

import lightning
import others
import torch
import torch.distributed.fsdp
from lightning.pytorch import callbacks, loggers

options = json.loads(sys.argv[1])
lost, number, callback, late = (options.pop(name, None) for name in ("lost", "signal", "callback", "late"))
if options.get("strategy") == "fsdp2":
    options["strategy"] = lightning.pytorch.strategies.ModelParallelStrategy(2, 1, save_distributed_checkpoint=False)
VALIDATED, LOST = pathlib.Path("validated"), pathlib.Path("lost")
MEMBERS = int(os.environ.get("MEMBERS", "1"))
torch.manual_seed(1)
SAMPLES = 500 * MEMBERS
x = torch.randn(SAMPLES + 100, 8)
y = (x.sum(1) > 0).long()
held_out = x[SAMPLES:], y[SAMPLES:]


class Module(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.network = torch.nn.Linear(8, 2)

    def configure_model(self):
        if self.device_mesh is not None:
            torch.distributed.fsdp.fully_shard(self.network, mesh=self.device_mesh["data_parallel"])

    def loss(self, batch):
        return torch.nn.functional.cross_entropy(self.network(batch[0]), batch[1])

    def training_step(self, batch, batch_idx):
        others.wait_for(MEMBERS)
        if lost is not None or late:
            time.sleep(0.02)  # with faster steps, a worker reports many at once
            last = VALIDATED.read_text().split()[-2:] if VALIDATED.exists() else []
            others.wait_for_chief(self.global_step, int(last[0]) if last else 0, every=25)
        numbers = dict.fromkeys(self.all_gather(batch[2]).flatten().tolist())  # a rank may repeat another's batch
        if self.global_rank == 0:
            with (others.TRAINED / str(os.getpid())).open("a") as file:
                print(*numbers, sep="\n", file=file)
        loss = self.loss(batch)
        self.log("train_loss", loss)
        return loss

    def validation_step(self, batch, batch_idx):
        self.log("val_loss", self.loss(batch))
        self.log("val_acc", (self.network(batch[0]).argmax(1) == batch[1]).float().mean())

    def on_validation_epoch_end(self):
        if self.trainer.state.fn != "fit" or self.trainer.sanity_checking or self.global_rank > 0:
            return
        VALIDATED.touch()
        due = lost is not None and len(VALIDATED.read_text().splitlines()) >= lost
        if due and others.have_trained(MEMBERS) and not LOST.exists():
            LOST.touch()
            os.kill(os.getpid(), number)
        with VALIDATED.open("a") as file:
            print(self.trainer.current_epoch, self.trainer.global_step, os.getpid(), file=file)

    def configure_optimizers(self):
        others.join_in_order(MEMBERS, is_first=late or self.trainer.is_global_zero)
        while late and self.trainer.is_global_zero and not VALIDATED.exists():
            time.sleep(0.05)
        # FSDP steps an optimizer that has no state before it saves it, and a worker may leave in any step.
        optimizer = torch.optim.SGD(self.parameters(), lr=0.1, momentum=0.1)
        scheduler = torch.optim.lr_scheduler.LinearLR(optimizer, 1, 0.01, int(self.trainer.estimated_stepping_batches))
        return {"optimizer": optimizer, "lr_scheduler": {"scheduler": scheduler, "interval": "step"}}


module = Module()
kept = callbacks.ModelCheckpoint("kept", "{epoch}-{step}", monitor="val_loss", save_top_k=-1, save_last=True)
own = []
if callback:
    import grapevine.lightning

    module.network = torch.compile(module.network, backend="aot_eager")  # needs no C++ compiler
    own = [grapevine.lightning.GossipCallback(lambda: {"own": module.loss(held_out).item()}, every=20)]
trainer = lightning.Trainer(accelerator="cpu", logger=loggers.CSVLogger("."), enable_progress_bar=False,
                            enable_model_summary=False, callbacks=[kept, *own], **options)
train = torch.utils.data.TensorDataset(x[:SAMPLES], y[:SAMPLES], torch.arange(SAMPLES))
trainer.fit(module, torch.utils.data.DataLoader(train, batch_size=10, shuffle=True),
            torch.utils.data.DataLoader(torch.utils.data.TensorDataset(*held_out), batch_size=50))
with open(os.environ["SAVED"] if trainer.global_rank == 0 else os.devnull, "a") as saved:
    print(json.dumps({"step": trainer.global_step, "epoch": trainer.current_epoch, "best": kept.best_model_path,
                      "rate": trainer.optimizers[0].param_groups[0]["lr"],
                      "loss": float(module.loss(held_out).detach())}), file=saved)
