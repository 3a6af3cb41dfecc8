"""A user's script that waits for the file `begin`, and halfway for the file `end` or `fail`."""

import os
import time

import torch

import grapevine


def wait_for(*names):
    while not any(map(os.path.exists, names)):
        time.sleep(0.02)


wait_for("begin")
model = torch.nn.Linear(1, 1)
optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
grapevine.join(model, optimizer)
for step in grapevine.steps(100):
    optimizer.step()
    grapevine.log(loss=1 / (step + 1), rate=0.1)
    if step == 50:
        wait_for("end", "fail")
        if os.path.exists("fail"):
            raise ValueError("<b>größer</b>")
grapevine.finish(lambda: {"loss": 0.5, "f1": 0.75})
