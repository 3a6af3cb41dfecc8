"""Its final evaluation has a loss of NaN. With the argument "update", so have its training steps."""

import math
import sys

import torch

import grapevine

model = torch.nn.Linear(2, 1)
optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
grapevine.join(model, optimizer)
loader = grapevine.share(torch.utils.data.DataLoader(torch.ones(8, 2), batch_size=2))
for _ in grapevine.epochs(1):
    for batch in loader:
        optimizer.zero_grad()
        (model(batch).square().mean() * (math.nan if "update" in sys.argv else 1)).backward()
        optimizer.step()
grapevine.finish(lambda: {"loss": math.nan, "accuracy": 0.5})
