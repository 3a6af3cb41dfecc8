"""A user's script with the habits of fine-tuning: frozen statistics, gathered gradients, a look at the samples.

Each step adds 1 to a weight, so that the final one tells whether all steps of all members have reached it.
"""

import os
import pathlib
import time

import torch

import grapevine
from grapevine._job import note_loop

GATHERED = 4

samples = torch.arange(805)
loader = grapevine.loader(torch.utils.data.TensorDataset(samples, torch.randn(805, 2) + 5), batch_size=4)
model = torch.nn.ModuleDict({"norm": torch.nn.BatchNorm1d(2).requires_grad_(False),
                             "count": torch.nn.Linear(1, 1, bias=False), "rest": torch.nn.Linear(2, 1)})
torch.nn.init.zeros_(model["count"].weight)
count = torch.optim.SGD(model["count"].parameters(), lr=1)
rest = torch.optim.SGD(model["rest"].parameters(), lr=0.001)
schedule = torch.optim.lr_scheduler.OneCycleLR(rest, 0.001, total_steps=len(loader) // GATHERED)  # refuses more
grapevine.join(model, [count, rest], schedule, lr_scale="none", every=40)

note_loop()  # the others may run the top of the script
folder = pathlib.Path(os.environ["SAVED"]).parent
(folder / f"here.{os.getpid()}").touch()
while len(list(folder.glob("here.*"))) < 2:
    time.sleep(0.01)
for _ in grapevine.epochs(1):
    while grapevine.status().members < 2:
        time.sleep(0.01)
    model["norm"].eval()
    for at, (_, x) in enumerate(loader, 1):
        time.sleep(0.01)
        (model["rest"](model["norm"](x)).square().mean() - model["count"].weight.sum()).backward()
        count.step()
        count.zero_grad()
        if at % GATHERED == 0:
            rest.step()
            rest.zero_grad()
            schedule.step()


def evaluate():
    model.eval()
    looked_at = torch.cat([numbers for numbers, _ in loader])
    return {"count": model["count"].weight.item(), "mean": model["norm"].running_mean.abs().max().item(),
            "all in order": float(looked_at.equal(torch.cat(samples.split(4)[::2])))}


try:
    (folder / "late").touch(exist_ok=False)
    time.sleep(1)  # looks at its own data before it calls finish
except FileExistsError:
    pass
grapevine.finish(evaluate)
