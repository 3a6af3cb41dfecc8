"""ReduceLROnPlateau in an own loop, stepped where the script validates and keeps the accuracy of each class."""
# no ddp: other workers get the chief's rate some steps later
# may warn: WaitsForTurns

import torch

import grapevine


class Tracker:
    def __init__(self):
        self.recall = torch.zeros(4)

    def state_dict(self):
        return {"recall": self.recall}

    def load_state_dict(self, state):
        self.recall = state["recall"]


torch.manual_seed(0)
inputs = torch.randn(400, 8)
labels = inputs[:, :3].argmax(1)  # the fourth class has no sample, so its recall is NaN
loader = grapevine.loader(torch.utils.data.TensorDataset(inputs, labels), batch_size=8)
model = torch.nn.Linear(8, 4)
optimizer = torch.optim.Adam(model.parameters(), 0.1)
scheduler = torch.optim.lr_scheduler.ReduceLROnPlateau(optimizer, "max", factor=0.5, patience=0, threshold=0.5)
tracker = Tracker()
grapevine.join(model, optimizer, scheduler, tracker)
for epoch in grapevine.epochs(6):
    for batch, targets in loader:
        optimizer.zero_grad()
        torch.nn.functional.cross_entropy(model(batch), targets).backward()
        optimizer.step()
    if grapevine.turn():
        with torch.no_grad():
            right = model(inputs).argmax(1) == labels
        tracker.recall = labels[right].bincount(minlength=4) / labels.bincount(minlength=4)
        scheduler.step(right.float().mean())
        print("epoch", epoch, "has the rate", optimizer.param_groups[0]["lr"])
grapevine.finish()

assert optimizer.param_groups[0]["lr"] <= 0.1 / 8, optimizer.param_groups[0]["lr"]
assert tracker.recall[:3].min() > 0.9 and tracker.recall[3].isnan(), tracker.recall
