"""A user's script."""

import sys

import torch

import grapevine

EPOCHS = int(sys.argv[1])

torch.manual_seed(1)
x = torch.randn(512, 4)
y = x.sum(1, keepdim=True)
train_loader = grapevine.loader(torch.utils.data.TensorDataset(x, y), batch_size=16, shuffle=True)
model = torch.nn.Sequential(torch.nn.Linear(4, 8), torch.nn.BatchNorm1d(8), torch.nn.ReLU(), torch.nn.Linear(8, 1))
optimizer = torch.optim.AdamW(model.parameters(), lr=0.01)
scheduler = torch.optim.lr_scheduler.StepLR(optimizer, 100)
grapevine.join(model, optimizer, scheduler)


def evaluate():
    model.eval()
    with torch.no_grad():
        error = torch.nn.functional.mse_loss(model(x), y).item()
    return {"error": error, "epochs": scheduler.last_epoch, "steps": optimizer.state[model[0].weight]["step"].item()}


for _ in grapevine.epochs(EPOCHS):
    model.train()
    for inputs, wanted in train_loader:
        optimizer.zero_grad()
        loss = torch.nn.functional.mse_loss(model(inputs), wanted)
        loss.backward()
        optimizer.step()
        grapevine.log(loss=loss)
    scheduler.step()

grapevine.finish(evaluate)
