"""A script that was written for DistributedDataParallel. Its six changed lines have comments.

    torchrun --standalone --nproc-per-node 2 ddp.py [EPOCHS]
    grapevine run --workers 2 -- torchrun --standalone --nproc-per-node 2 ddp.py [EPOCHS]

It learns to tell two spirals apart, writes last.pt and best.pt, and resumes from last.pt.
"""

import os
import sys

import grapevine  # new
import torch
from torch.utils.data import DataLoader, DistributedSampler, TensorDataset

EPOCHS = int(sys.argv[1]) if len(sys.argv) > 1 else 20
device = "cuda" if torch.cuda.is_available() else "cpu"
if device == "cuda":
    torch.cuda.set_device(int(os.environ["LOCAL_RANK"]))
torch.distributed.init_process_group("nccl" if device == "cuda" else "gloo")
rank = torch.distributed.get_rank()


def spirals(count):
    labels, radius = torch.randint(2, (count,)), torch.rand(count)
    angle = torch.pi * (2 * radius + labels)
    return 3 * radius[:, None] * torch.stack([angle.cos(), angle.sin()], 1), labels


class Best:
    """The best accuracy so far. A new chief gets it because it is in an object that is passed to join()."""

    accuracy = 0.0

    def state_dict(self):
        return {"accuracy": self.accuracy}

    def load_state_dict(self, state):
        self.accuracy = state["accuracy"]


torch.manual_seed(0)
train, test = TensorDataset(*spirals(4000)), spirals(1000)
sampler: DistributedSampler = DistributedSampler(train)
loader = grapevine.share(DataLoader(train, batch_size=32, sampler=sampler))  # was: DataLoader(...)
network = torch.nn.Sequential(torch.nn.Linear(2, 64), torch.nn.ReLU(), torch.nn.Linear(64, 64), torch.nn.ReLU(),
                              torch.nn.Linear(64, 2)).to(device)
optimizer = torch.optim.AdamW(network.parameters(), lr=5e-3)
scheduler = torch.optim.lr_scheduler.ExponentialLR(optimizer, 0.9)
best, first_epoch = Best(), 0
parts: dict = {"model": network, "optimizer": optimizer, "scheduler": scheduler, "best": best}
if os.path.exists("last.pt"):
    checkpoint = torch.load("last.pt", map_location="cpu")
    for name, part in parts.items():
        part.load_state_dict(checkpoint[name])
    first_epoch = checkpoint["epoch"] + 1
model = torch.nn.parallel.DistributedDataParallel(network)
grapevine.join(model, optimizer, scheduler, best)  # new


@torch.no_grad()
def accuracy():
    return (network(test[0].to(device)).argmax(1).cpu() == test[1]).float().mean().item()


def save(epoch, file):
    torch.save({"epoch": epoch, **{name: part.state_dict() for name, part in parts.items()}}, "writing.pt")
    os.replace("writing.pt", file)


for epoch in grapevine.epochs(EPOCHS, start=first_epoch):  # was: range(first_epoch, EPOCHS)
    sampler.set_epoch(epoch)
    for x, y in loader:
        optimizer.zero_grad()
        torch.nn.functional.cross_entropy(model(x.to(device)), y.to(device)).backward()
        optimizer.step()
    scheduler.step()
    if grapevine.turn() and rank == 0:  # was: rank == 0
        print(f"epoch {epoch}: accuracy {(found := accuracy()):.3f}")
        if found > best.accuracy:
            best.accuracy = found
            save(epoch, "best.pt")
        save(epoch, "last.pt")

grapevine.finish(accuracy)  # new
torch.distributed.destroy_process_group()
