"""The optimiser's step is compiled, as PyTorch's recipe shows."""

import torch

import grapevine

graphs = []


def backend(graph, _):
    graphs.append(graph)
    return graph.forward


torch.manual_seed(0)
loader = grapevine.loader(torch.randn(800, 8), batch_size=8)
model = torch.nn.Linear(8, 1)
# A weight decay is a constant of the graph, and would be compiled for each factor of the rate.
optimizer = torch.optim.AdamW(model.parameters(), torch.tensor(0.01), weight_decay=0.0)
step = torch.compile(lambda: optimizer.step(), backend=backend)
grapevine.join(model, optimizer)
for epoch in grapevine.epochs(3):
    for batch in loader:
        optimizer.zero_grad()
        model(batch).square().mean().backward()
        step()
grapevine.finish()

assert len(graphs) == 1, len(graphs)
assert model.weight.abs().max() < 0.02, model.weight
