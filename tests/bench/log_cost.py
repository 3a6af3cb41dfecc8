"""What `grapevine.log` adds to a step, for each of ten tensors. That includes sending them to the sidecar.

usage: grapevine run -- python tests/bench/log_cost.py [DEVICE]
"""

import statistics
import sys
import time

import torch

import grapevine

TENSORS, ROUNDS, STEPS = 10, 21, 1000

device = sys.argv[1] if len(sys.argv) > 1 else "cpu"
model = torch.nn.Linear(1, 1, device=device)
optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
numbers = {f"n{number}": model.weight.sum() for number in range(TENSORS)}
grapevine.join(model, optimizer)
times = []
for step in grapevine.steps(2 * ROUNDS * STEPS + 1):
    if step % STEPS == 0:
        times.append(time.perf_counter())
    optimizer.step()
    if step // STEPS % 2:
        grapevine.log(**numbers)
added = [(times[at + 2] - times[at + 1]) - (times[at + 1] - times[at]) for at in range(0, 2 * ROUNDS, 2)]
grapevine.finish(lambda: {"microseconds": 1e6 * statistics.median(added) / (STEPS * TENSORS)})
