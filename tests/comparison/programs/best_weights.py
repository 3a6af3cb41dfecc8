"""The script stops early, and loads the weights of its best epoch, which are to be the final model."""
# no ddp: its losses decide when it stops

import os

import torch

import grapevine

torch.manual_seed(0)
inputs = torch.randn(1600, 4)
loader = grapevine.loader(inputs, batch_size=16)
model = torch.nn.Linear(4, 4)
optimizer = torch.optim.SGD(model.parameters(), 0.01)
grapevine.join(model, optimizer)
for epoch in grapevine.epochs(50):
    for batch in loader:
        optimizer.zero_grad()
        torch.nn.functional.mse_loss(model(batch), batch).backward()
        optimizer.step()
    if grapevine.turn():
        loss = torch.nn.functional.mse_loss(model(inputs), 0.5 * inputs).item()  # it rises again
        if not os.path.exists("best.pt") or loss < torch.load("best.pt")["loss"]:
            torch.save({"loss": loss, "epoch": epoch, "model": model.state_dict()}, "new.pt")
            os.replace("new.pt", "best.pt")
        elif epoch >= torch.load("best.pt")["epoch"] + 3:
            model.load_state_dict(torch.load("best.pt")["model"])
            break
grapevine.finish()

assert model.weight.equal(torch.load("best.pt")["model"]["weight"]), model.weight
