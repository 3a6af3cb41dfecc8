"""A user's script of one long epoch: the first member that has the turn is lost. It writes down who has it when."""

import os
import pathlib
import signal
import time

import others
import torch

import grapevine

lost = pathlib.Path("lost")
loader = grapevine.loader(torch.utils.data.TensorDataset(torch.randn(6000, 2)), batch_size=10, shuffle=True)
model = torch.nn.Linear(2, 1)
optimizer = torch.optim.SGD(model.parameters(), lr=1e-3)
grapevine.join(model, optimizer)
turns = 0
for _ in grapevine.epochs(1):
    for (x,) in loader:
        others.wait_for(3)
        vacant = lost.exists() and len(set(pathlib.Path(os.environ["SAVED"]).read_text().split())) < 2
        time.sleep(0.2 if vacant else 0.02)  # batches must be left for the next one that has the turn
        optimizer.zero_grad()
        model(x).square().mean().backward()
        optimizer.step()
        if not grapevine.turn():
            continue
        with open(os.environ["SAVED"], "a") as saved:
            print(os.getpid(), file=saved)
        turns += 1
        if turns == 30 and not lost.exists():
            lost.touch()
            os.kill(os.getpid(), signal.SIGKILL)
grapevine.finish()
