"""Trains a ResNet-18 on CIFAR-10, alone or by gossip: see docs/guides/own-loop.md.

usage: cifar10.py [FOLDER]  CIFAR-10 is downloaded into FOLDER unless it is there; the default is ./data
"""

import fcntl
import os
import sys

import grapevine
import torch
import torchvision
from torchvision.transforms import v2

EPOCHS = 30
device = "cuda" if torch.cuda.is_available() else "cpu"
folder = sys.argv[1] if len(sys.argv) > 1 else "data"

scale = v2.Normalize([0.491, 0.482, 0.447], [0.247, 0.243, 0.262])
as_input = [v2.ToImage(), v2.ToDtype(torch.float32, scale=True), scale]
augment = v2.Compose([v2.RandomCrop(32, padding=4), v2.RandomHorizontalFlip(), *as_input])
os.makedirs(folder, exist_ok=True)
with open(os.path.join(folder, "lock"), "w") as lock:
    fcntl.flock(lock, fcntl.LOCK_EX)  # the first process downloads the files, and the others find them
    train_set = torchvision.datasets.CIFAR10(folder, train=True, download=True, transform=augment)
    test_set = torchvision.datasets.CIFAR10(folder, train=False, download=True, transform=v2.Compose(as_input))
train_loader = grapevine.loader(train_set, batch_size=128, shuffle=True, num_workers=2)
test_loader = torch.utils.data.DataLoader(test_set, batch_size=500)

model = torchvision.models.resnet18(num_classes=10)
model.conv1 = torch.nn.Conv2d(3, 64, 3, padding=1, bias=False)  # for images of 32 x 32
model.maxpool = torch.nn.Identity()
model.to(device)
optimizer = torch.optim.SGD(model.parameters(), lr=0.05, momentum=0.9, weight_decay=5e-4)
scheduler = torch.optim.lr_scheduler.CosineAnnealingLR(optimizer, T_max=EPOCHS)
grapevine.join(model, optimizer, scheduler)


def accuracy():
    model.eval()
    with torch.no_grad():
        right = sum((model(x.to(device)).argmax(1) == y.to(device)).sum().item() for x, y in test_loader)
    return right / len(test_set)


for epoch in grapevine.epochs(EPOCHS):
    model.train()
    for x, y in train_loader:
        optimizer.zero_grad()
        loss = torch.nn.functional.cross_entropy(model(x.to(device)), y.to(device))
        loss.backward()
        optimizer.step()
    scheduler.step()

grapevine.finish(accuracy)
torch.save(model.state_dict(), "resnet18.pt")
