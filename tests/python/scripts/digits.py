"""A user's script: a small network on the digits that come with the project."""

import os
import pathlib
import time

import torch

import grapevine

EPOCHS = int(os.environ.get("EPOCHS", "20"))
DEVICE = os.environ.get("DEVICE", "cpu")
ENOUGH = pathlib.Path(os.environ.get("ENOUGH", "enough"))  # training ends where there is such a file
SAMPLES = pathlib.Path(__file__).parents[3] / "worker/builtin/dataset/digits_samples.inc"

lines = [line[1:66] for line in SAMPLES.read_text().splitlines()]
images = torch.tensor([[int(pixel, 17) for pixel in line[:64]] for line in lines], dtype=torch.float32) / 16
labels = torch.tensor([int(line[64]) for line in lines])
images, labels = images.to(DEVICE), labels.to(DEVICE)
order = torch.randperm(len(lines), generator=torch.Generator().manual_seed(1))
test, train = order[:360], order[360:]

torch.manual_seed(1)
train_set = torch.utils.data.TensorDataset(images[train], labels[train])
train_loader = grapevine.loader(train_set, batch_size=16, shuffle=True, num_workers=int(os.environ.get("LOADERS", "0")))
model = torch.nn.Sequential(torch.nn.Linear(64, 64), torch.nn.BatchNorm1d(64), torch.nn.ReLU(), torch.nn.Linear(64, 10))
model.to(DEVICE)
optimizer = torch.optim.SGD(model.parameters(), lr=0.05, momentum=0.9)
scheduler = torch.optim.lr_scheduler.CosineAnnealingLR(optimizer, T_max=EPOCHS)
grapevine.join(model, optimizer, scheduler)


def accuracy():
    model.eval()
    with torch.no_grad():
        return (model(images[test]).argmax(1) == labels[test]).float().mean().item()


for _ in grapevine.epochs(EPOCHS):
    model.train()
    for x, y in train_loader:
        optimizer.zero_grad()
        loss = torch.nn.functional.cross_entropy(model(x), y)
        loss.backward()
        optimizer.step()
        grapevine.log(loss=loss)
    scheduler.step()
    if ENOUGH.exists():
        break
    time.sleep(float(os.environ.get("REST", "0")))

grapevine.finish(accuracy)
with open(os.environ.get("SAVED", os.devnull), "a") as saved:
    print(f"saved by one of {grapevine.status().members}", file=saved)
