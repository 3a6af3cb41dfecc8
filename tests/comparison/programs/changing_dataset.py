"""A curriculum: the script changes its dataset between epochs, and the loader has processes."""

import torch

import grapevine


class Curriculum(torch.utils.data.Dataset):
    def __init__(self):
        self.inputs, self.epoch = torch.randn(640, 8), 0

    def __len__(self):
        return len(self.inputs)

    def __getitem__(self, index):
        inputs = self.inputs[index] * (1 + self.epoch)
        return inputs, inputs.sum(0, keepdim=True), self.epoch


torch.manual_seed(0)
dataset = Curriculum()
loader = grapevine.loader(dataset, batch_size=8, num_workers=2)
model = torch.nn.Linear(8, 1)
optimizer = torch.optim.SGD(model.parameters(), 0.005)
grapevine.join(model, optimizer)
for epoch in grapevine.epochs(3):
    dataset.epoch = epoch
    for inputs, targets, epochs in loader:
        assert (epochs == epoch).all(), f"a sample of epoch {epochs[0]} in epoch {epoch}"
        optimizer.zero_grad()
        torch.nn.functional.mse_loss(model(inputs), targets).backward()
        optimizer.step()
grapevine.finish()

assert (model.weight - 1).abs().max() < 0.05, model.weight
