"""A user's script with a loop of accelerate's or Fabric's: LOOP says whose. It joins before or after: see JOIN."""

import os
import pathlib
import time

import others
import torch

import grapevine

EPOCHS, SAMPLES, TOGETHER = 3, 600, 2  # batches for a step


class Numbered(torch.utils.data.Dataset):
    def __len__(self):
        return SAMPLES

    def __getitem__(self, at):
        return torch.tensor([at / SAMPLES, 1]), at


if os.environ["LOOP"] == "accelerate":
    import accelerate

    accelerator = accelerate.Accelerator(cpu=True, gradient_accumulation_steps=TOGETHER)
torch.manual_seed(1)
before = os.environ["JOIN"] == "before"
if before:
    loader = grapevine.loader(Numbered(), batch_size=5, shuffle=True)
else:
    loader = torch.utils.data.DataLoader(Numbered(), batch_size=5, shuffle=True)
model = torch.nn.Linear(2, 1)
optimizer = torch.optim.AdamW(model.parameters(), lr=0.3)
scheduler = torch.optim.lr_scheduler.LinearLR(optimizer, 1, 0, total_iters=EPOCHS * len(loader) // TOGETHER)
steps = scheduler
if before:
    grapevine.join(model, optimizer, scheduler)
if os.environ["LOOP"] == "accelerate":
    accelerator.scaler = torch.amp.GradScaler("cpu")
    model, optimizer, loader, scheduler = accelerator.prepare(model, optimizer, loader, scheduler)
    assert scheduler is not steps
else:
    import lightning

    fabric = lightning.Fabric(accelerator="cpu", devices=1)
    fabric.launch()
    model, optimizer = fabric.setup(model, optimizer)
    loader = fabric.setup_dataloaders(loader)
if not before:
    loader = grapevine.share(loader)
    grapevine.join(model, optimizer, scheduler)

batches = 0
seen = []
for _ in grapevine.epochs(EPOCHS):
    for x, numbers in loader:
        others.wait_for(int(os.environ.get("MEMBERS", "2")))
        time.sleep(0.01)  # so that both workers make steps
        batches += 1
        loss = (model(x) - 3 * x[:, :1]).square().mean()
        if os.environ["LOOP"] == "accelerate":
            with accelerator.accumulate(model):
                accelerator.backward(loss)
                optimizer.step()
                scheduler.step()
                optimizer.zero_grad()
        else:
            fabric.backward(loss / TOGETHER)
            if batches % TOGETHER == 0:
                optimizer.step()
                scheduler.step()
                optimizer.zero_grad()
        seen += numbers.tolist()
pathlib.Path(os.environ["TRAINED"], str(os.getpid())).write_text("\n".join(map(str, seen)))
with open(os.environ["SAVED"], "a") as saved:
    print(batches, steps.last_epoch, steps.total_iters, file=saved)
grapevine.finish(lambda: {"at one": model(torch.ones(1, 2)).item()})
