"""A convolutional classifier with BatchNorm, and a schedule that is stepped after each batch."""

import torch

import grapevine

torch.manual_seed(0)
labels = torch.arange(960) % 4
images = torch.randn(4, 1, 6, 6)[labels] + 0.5 * torch.randn(960, 1, 6, 6) + 3
loader = grapevine.loader(torch.utils.data.TensorDataset(images, labels), batch_size=16)
model = torch.nn.Sequential(torch.nn.Conv2d(1, 4, 3, bias=False), torch.nn.BatchNorm2d(4), torch.nn.ReLU(),
                            torch.nn.Flatten(), torch.nn.Linear(64, 4))
optimizer = torch.optim.SGD(model.parameters(), 0.05, momentum=0.9, weight_decay=5e-4)
scheduler = torch.optim.lr_scheduler.OneCycleLR(optimizer, 0.05, total_steps=4 * len(loader))
grapevine.join(model, optimizer, scheduler)
for epoch in grapevine.epochs(4):
    for inputs, targets in loader:
        optimizer.zero_grad()
        torch.nn.functional.cross_entropy(model(inputs), targets).backward()
        optimizer.step()
        scheduler.step()
grapevine.finish()

with torch.no_grad():
    assert (model.eval()(images).argmax(1) == labels).float().mean() > 0.97
assert scheduler.last_epoch == 240, scheduler.last_epoch
