"""A user's script with a frozen base of 16 MiB. Its argument is the value of all weights of the base."""

import sys
import time

import torch

import grapevine

base = torch.nn.Embedding.from_pretrained(torch.full((262144, 16), float(sys.argv[1])))
model = torch.nn.Sequential(base, torch.nn.Linear(16, 2))
optimizer = torch.optim.AdamW(model[1].parameters())
train_loader = grapevine.loader(torch.arange(320), batch_size=32)
grapevine.join(model, optimizer)
for _ in grapevine.epochs(6):
    for x in train_loader:
        optimizer.zero_grad()
        torch.nn.functional.cross_entropy(model(x), x % 2).backward()
        optimizer.step()
        time.sleep(0.1)
grapevine.finish(lambda: {"base": base.weight.double().mean().item()})
