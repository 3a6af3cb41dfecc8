"""Trains a head on a frozen base of 16 MiB, with a moving average of the head that requires no gradient.

usage: frozen_base.py SEED EPOCHS    SEED: of the base
"""

import pathlib
import sys
import time

import torch

import grapevine

torch.manual_seed(int(sys.argv[1]))
model = torch.nn.ModuleDict({"base": torch.nn.Embedding(4096, 1024).requires_grad_(False),
                             "head": torch.nn.Linear(1024, 2),
                             "average": torch.nn.Linear(1024, 2).requires_grad_(False)})
optimizer = torch.optim.SGD(model.head.parameters(), lr=0.01)
batches = grapevine.loader(torch.arange(320), batch_size=32)
grapevine.join(model, optimizer)
for epoch in grapevine.epochs(int(sys.argv[2])):
    for x in batches:
        optimizer.zero_grad()
        torch.nn.functional.cross_entropy(model.head(model.base(x)), x % 2).backward()
        optimizer.step()
        model.average.weight.data.lerp_(model.head.weight.data, 0.1)
        time.sleep(0.1)
        while epoch == 2 and not any(pathlib.Path("checkpoints").glob("*/*.safetensors")):
            grapevine.status()  # answers the sidecar's requests
            time.sleep(0.05)
grapevine.finish(lambda: {"base": model.base.weight[7, 7].item()})
