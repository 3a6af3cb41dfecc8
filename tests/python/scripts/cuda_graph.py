"""A user's script on a pretended GPU that replays its step as a CUDA graph, and in the end forgets to report it."""

import os
import time

import torch

import grapevine
import pretended_gpu
from grapevine._weights import stage as _stage

_stage.PIECE_ELEMENTS = 10  # so that this model is a large one


def hand_overs():
    return grapevine._here().replica.sync.buffer.uses


def replay(steps):
    for _ in range(steps):
        next(batches)
        graph.replay()
        grapevine.stepped()
        time.sleep(0.01)


model = torch.nn.Linear(100, 1, bias=False).cuda()
model.weight.grad = torch.ones_like(model.weight)
optimizer = torch.optim.SGD(model.parameters(), lr=0.01)
loader = grapevine.loader(range(100_000))
grapevine.join(model, optimizer, every=1, lr_scale="none")
graph = torch.cuda.CUDAGraph()
for _ in grapevine.epochs(1):
    batches = iter(loader)
    next(batches)
    with torch.cuda.graph(graph):
        optimizer.step()
    assert len(graph.work) == 1, "the graph has more than the step"

    replay(10)
    while hand_overs() < 20:
        replay(1)
    before = pretended_gpu.current_stream().host_bytes
    while hand_overs() < 40:
        replay(1)
    assert pretended_gpu.current_stream().host_bytes == before, "the training stream copies to or from the host"

    for _ in range(300):  # as with accumulated gradients
        next(batches)
    replay(1)
    with open(os.environ["SAVED"], "a") as saved:
        print("reported steps work", file=saved)

    for _ in range(300):
        next(batches)
        graph.replay()
    break
grapevine.finish()
