"""A user's script on a spot node: one member gets the notice of its end after 50 steps.

Each step adds 1 to the first weight, and those of that member also to the second.
"""

import os
import pathlib
import signal
import time

import torch

import grapevine

steps, notice = 0, False
loader = grapevine.loader(torch.utils.data.TensorDataset(torch.zeros(3000, 1)), batch_size=10)
model = torch.nn.Linear(2, 1, bias=False)
model.weight.data.zero_()
optimizer = torch.optim.SGD(model.parameters(), lr=1)
grapevine.join(model, optimizer, every=1000, lr_scale="none")
for _ in grapevine.epochs(1):
    for _ in loader:
        if steps == 0:
            while grapevine.status().members < 2 and not pathlib.Path("both").exists():
                time.sleep(0.02)
            pathlib.Path("both").touch()
            try:
                pathlib.Path("notice").touch(exist_ok=False)
                notice = True
            except FileExistsError:
                pass
        optimizer.zero_grad()
        (-model.weight[0, 0] - notice * model.weight[0, 1]).backward()
        optimizer.step()
        steps += 1
        time.sleep(0.01 if notice or pathlib.Path("told").exists() else 0.2)  # leaves batches for the 50 steps
        if notice and steps == 50:
            pathlib.Path("told").touch()
            os.kill(os.getpid(), signal.SIGTERM)
grapevine.finish(lambda: {"learned": model.weight[0, 1].item()})
