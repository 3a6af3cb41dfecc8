"""A user's script that cleans its output folder, and saves and logs after each of 4 epochs of 100 steps.

The arguments are the kind of loop, and the percentages at which `grapevine run` injects a fault.
"""

import os
import pathlib
import shutil
import sys
import time

import torch

import grapevine

EPOCHS, SAMPLES = 4, 200  # for two workers
kind, *points = sys.argv[1:]
shutil.rmtree("results", ignore_errors=True)
os.makedirs("results", exist_ok=True)
log = open("log.csv", "w", buffering=1)
print("epoch", file=log)
model = torch.nn.Linear(1, 1)


def loss_of(numbers):
    """Steps are slow while a worker is missing or a fault is due, so that the job does not end before."""
    status, said = grapevine.status(), pathlib.Path("output").read_text()
    due = sum(100 * status.progress >= int(each) for each in points) > said.count("kill=1:") + said.count("pause=1x")
    time.sleep(0.5 if status.members < 2 or due else 0.02)
    with open(pathlib.Path(os.environ["TRAINED"], str(os.getpid())), "a") as trained:
        print(int(numbers), file=trained)
    return model(torch.ones(1)).square().sum()


def own_loop():
    loader, optimizer = grapevine.loader(range(SAMPLES)), torch.optim.SGD(model.parameters(), 0.01)
    grapevine.join(model, optimizer)
    for epoch in grapevine.epochs(EPOCHS):
        for numbers in loader:
            optimizer.zero_grad()
            loss_of(numbers).backward()
            optimizer.step()
        if grapevine.turn():
            torch.save(model.state_dict(), f"results/{epoch}.pt")
            print(epoch, file=log)
    grapevine.finish()
    return grapevine.status().step


def with_trainer():
    import transformers

    class Model(torch.nn.Sequential):
        def forward(self, labels):
            return {"loss": loss_of(labels)}

    class Logs(transformers.TrainerCallback):
        def on_save(self, args, state, control, **_):
            print(state.global_step // 100 - 1, file=log)

    arguments = transformers.TrainingArguments("results", num_train_epochs=EPOCHS, per_device_train_batch_size=1,
                                               save_strategy="epoch", disable_tqdm=True, use_cpu=True, report_to=[])
    return transformers.Trainer(Model(model), arguments, train_dataset=[{"labels": each} for each in range(SAMPLES)],
                                callbacks=[Logs(), grapevine.transformers.GossipCallback()]).train().global_step


def with_lightning():
    import lightning

    class Module(lightning.LightningModule):
        def training_step(self, numbers, _):
            return loss_of(numbers)

        def on_save_checkpoint(self, _):
            print(self.current_epoch, file=log)

        def configure_optimizers(self):
            return torch.optim.SGD(self.parameters(), 0.01)

    module, saves = Module(), lightning.pytorch.callbacks.ModelCheckpoint("results", "{epoch}", save_top_k=-1)
    module.model = model
    trainer = lightning.Trainer(max_epochs=EPOCHS, accelerator="cpu", logger=False, enable_progress_bar=False,
                                callbacks=[saves, grapevine.lightning.GossipCallback()])
    trainer.fit(module, torch.utils.data.DataLoader(range(SAMPLES)))
    return trainer.global_step


steps = {"own": own_loop, "trainer": with_trainer, "lightning": with_lightning}[kind]()
pathlib.Path(os.environ["SAVED"]).write_text(str(steps))
