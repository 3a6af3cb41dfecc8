"""A user's script that logs known numbers. usage: logs_numbers.py STEPS [STEP_THAT_FAILS]

It waits until $MEMBERS workers train, and adds $OFFSET to the number `step`.
"""

import os
import sys

import others
import torch

import grapevine

model = torch.nn.Linear(1, 1)
optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
batches = iter(grapevine.loader(range(1000)))
grapevine.join(model, optimizer)
grapevine.log(before=1)
for step in grapevine.steps(int(sys.argv[1]), accumulate=3):
    for _ in range(3):
        next(batches)
    others.wait_for(int(os.environ.get("MEMBERS", "1")))
    if [str(step)] == sys.argv[2:]:
        raise RuntimeError("it fails here")
    optimizer.zero_grad()
    model(torch.randn(1)).square().sum().backward()
    optimizer.step()
    grapevine.log(step=torch.tensor(step + int(os.environ.get("OFFSET", "0"))), member=grapevine.status().member,
                  **{"<b>/../\n": 1})
    if grapevine.due(10):
        grapevine.log(rare=step)
grapevine.finish(lambda: {"score": 7})
grapevine.log(after=1)
