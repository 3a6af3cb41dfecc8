"""A loop that counts steps, sets the learning rate itself, and validates at an interval, as nanoGPT does."""
# no ddp: it chooses its data by the step, so a job of two is refused

import math

import torch

import grapevine

torch.manual_seed(0)
text = torch.arange(4096) * 7 % 32
model = torch.nn.Sequential(torch.nn.Embedding(32, 16), torch.nn.LayerNorm(16), torch.nn.Linear(16, 32, bias=False))
optimizer = torch.optim.AdamW(model.parameters(), weight_decay=0.1)


def loss_at(first, length):
    return torch.nn.functional.cross_entropy(model(text[first:first + length]), text[first + 1:first + length + 1])


grapevine.join(model, optimizer)
for step in grapevine.steps(300):
    optimizer.param_groups[0]["lr"] = 0.02 * min((step + 1) / 20, (1 + math.cos(math.pi * step / 300)) / 2)
    if grapevine.due(50):
        with torch.no_grad():
            print("step", step, "has the loss", loss_at(0, 64).item())
    optimizer.zero_grad()
    loss_at(13 * step, 16).backward()
    torch.nn.utils.clip_grad_norm_(model.parameters(), 1.0)
    optimizer.step()
grapevine.finish()

with torch.no_grad():
    assert loss_at(0, 64) < 0.1, loss_at(0, 64)
