"""Most steps have no gradient and are only weight decay, as in reinforcement learning with a rare reward."""

import torch

import grapevine

torch.manual_seed(0)
rewards = (torch.arange(3200) % 400 >= 392).float()
loader = grapevine.loader(torch.utils.data.TensorDataset(torch.ones(3200, 8), rewards), batch_size=8)
model = torch.nn.Linear(8, 4, bias=False)
optimizer = torch.optim.SGD(model.parameters(), 0.2, weight_decay=1e-4)
grapevine.join(model, optimizer)
for epoch in grapevine.epochs(1):
    for inputs, reward in loader:
        optimizer.zero_grad()
        (-reward * model(inputs).log_softmax(1)[:, 0]).mean().backward()
        optimizer.step()
grapevine.finish()

with torch.no_grad():
    assert model(torch.ones(8)).softmax(0)[0] > 0.75, model(torch.ones(8)).softmax(0)
