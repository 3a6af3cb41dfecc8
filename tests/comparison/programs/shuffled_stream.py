"""A shuffled stream of Hugging Face's datasets, whose shards have one class each."""

import datasets
import torch

import grapevine

torch.manual_seed(0)
labels = torch.arange(4000) // 400
inputs = (torch.randn(10, 16) + 2)[labels] + torch.randn(len(labels), 16)
stream = datasets.Dataset.from_dict({"row": range(len(labels))}).to_iterable_dataset(num_shards=10).shuffle(seed=1)
loader = grapevine.share(torch.utils.data.DataLoader(stream, batch_size=16), 250)
model = torch.nn.Sequential(torch.nn.Linear(16, 32), torch.nn.ReLU(), torch.nn.Linear(32, 10))
optimizer = torch.optim.Adam(model.parameters(), 5e-3)
grapevine.join(model, optimizer)
classes = []
for epoch in grapevine.epochs(2):
    stream.set_epoch(epoch)
    for batch in loader:
        classes.append(len(labels[batch["row"]].unique()))
        optimizer.zero_grad()
        torch.nn.functional.cross_entropy(model(inputs[batch["row"]]), labels[batch["row"]]).backward()
        optimizer.step()
grapevine.finish()

with torch.no_grad():
    accuracy = (model(inputs).argmax(1) == labels).float().mean()
assert sum(classes) / len(classes) > 6, classes
assert accuracy > 0.88, accuracy
