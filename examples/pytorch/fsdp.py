"""Trains a small language model that is sharded with FSDP2, under plain torchrun or as one worker of a job.

    grapevine run --workers 2 -- torchrun --standalone --nproc-per-node 2 fsdp.py [FILE]

FILE is any text of some 10,000 characters or more; the default is the source of Python's argparse.
"""

import argparse
import os
import pathlib
import sys

import grapevine
import torch
from torch.distributed.checkpoint.state_dict import StateDictOptions, get_model_state_dict
from torch.distributed.fsdp import fully_shard

CONTEXT, WIDTH, EPOCHS = 64, 128, 5
device = "cuda" if torch.cuda.is_available() else "cpu"
if device == "cuda":
    torch.cuda.set_device(int(os.environ["LOCAL_RANK"]))
torch.distributed.init_process_group("nccl" if device == "cuda" else "gloo")

text = pathlib.Path(sys.argv[1] if len(sys.argv) > 1 else argparse.__file__).read_bytes()
windows = torch.tensor(list(text)).unfold(0, CONTEXT + 1, CONTEXT // 4)
train, test = windows.split(len(windows) * 9 // 10)


class Transformer(torch.nn.Module):
    def __init__(self):
        super().__init__()
        self.characters = torch.nn.Embedding(256, WIDTH)
        self.positions = torch.nn.Embedding(CONTEXT, WIDTH)
        self.layers = torch.nn.ModuleList(
            torch.nn.TransformerEncoderLayer(WIDTH, 4, 4 * WIDTH, batch_first=True, norm_first=True) for _ in range(2))
        self.out = torch.nn.Linear(WIDTH, 256)

    def forward(self, batch):
        x = self.characters(batch[:, :-1]) + self.positions(torch.arange(CONTEXT, device=device))
        mask = torch.nn.Transformer.generate_square_subsequent_mask(CONTEXT, device=x.device)
        for layer in self.layers:
            x = layer(x, mask, is_causal=True)
        return torch.nn.functional.cross_entropy(self.out(x).flatten(0, 1), batch[:, 1:].flatten())


train_loader = grapevine.loader(train, batch_size=16, shuffle=True)  # 16 for each rank; no DistributedSampler
torch.manual_seed(0)
model = Transformer().to(device)
for layer in model.layers:
    fully_shard(layer)
fully_shard(model)
optimizer = torch.optim.AdamW(model.parameters(), lr=1e-3)
scheduler = torch.optim.lr_scheduler.CosineAnnealingLR(optimizer, EPOCHS * len(train_loader))
grapevine.join(model, optimizer, scheduler)


def evaluate():
    model.eval()
    with torch.no_grad():
        return {"loss": model(test[:500].to(device)).item()}


for epoch in grapevine.epochs(EPOCHS):
    for batch in train_loader:
        optimizer.zero_grad()
        loss = model(batch.to(device))
        loss.backward()
        optimizer.step()
        scheduler.step()
        grapevine.log(loss=loss)

grapevine.finish(evaluate)  # returns on all ranks of one worker
weights = get_model_state_dict(model, options=StateDictOptions(full_state_dict=True, cpu_offload=True))
if torch.distributed.get_rank() == 0:
    torch.save(weights, "fsdp.pt")
torch.distributed.destroy_process_group()
