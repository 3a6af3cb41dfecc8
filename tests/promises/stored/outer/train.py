"""A user's script. Its argument is the epochs, of 5 steps each. Once the momentum is full, a step adds 2 to the weight.

Release 0.5.0 wrote the checkpoint beside it after 5 epochs, with `outer=grapevine.Nesterov(lr=1, momentum=0.5)` in
`join`. The weight was 71.5 then, of which two outer steps had added 23.5.
"""

import sys

import torch

import grapevine

model = torch.nn.Linear(1, 1, bias=False)
torch.nn.init.zeros_(model.weight)
optimizer = torch.optim.SGD(model.parameters(), lr=1, momentum=0.5)
loader = grapevine.loader(range(10), batch_size=2)
grapevine.join(model, optimizer, every=10)
for _ in grapevine.epochs(int(sys.argv[1])):
    for _ in loader:
        model.weight.grad = -torch.ones(1, 1)
        optimizer.step()
grapevine.finish(lambda: {"weight": model.weight})
