"""Quantisation-aware training, whose observers change the shapes of their buffers in the first forward pass."""

import torch

import grapevine

torch.manual_seed(0)
inputs = torch.randn(800, 8)
loader = grapevine.loader(inputs, batch_size=8)
model = torch.nn.Sequential(torch.nn.Linear(8, 4))
model[0].weight.data += 1.2 * torch.eye(4, 8)  # as after training in floating point
model.qconfig = torch.ao.quantization.get_default_qat_qconfig("x86")
torch.ao.quantization.prepare_qat(model, inplace=True)
optimizer = torch.optim.SGD(model.parameters(), 0.1)
grapevine.join(model, optimizer)
for epoch in grapevine.epochs(3):
    for batch in loader:
        optimizer.zero_grad()
        torch.nn.functional.mse_loss(model(batch), batch[:, :4]).backward()
        optimizer.step()
grapevine.finish()

with torch.no_grad():
    assert torch.nn.functional.mse_loss(model(inputs), inputs[:, :4]) < 0.03
