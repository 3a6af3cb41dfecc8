"""A loop whose host can run far ahead of its GPU, for gpu.py. python/ must be in PYTHONPATH.

Without a GPU:
    grapevine run --workers 2 -- python tests/python/pretended_gpu.py tests/bench/gpu_host_ahead.py --results FILE

The model has 2 M weights. A step only keeps the GPU busy, and updates a few of them.
"""

import argparse
import itertools

import torch

import gpu_meter

CYCLES = 20_000_000  # of the kernel that shows the GPU's clock rate

parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
parser.add_argument("--results", required=True, metavar="FILE", help="to which each worker appends a line of JSON")
parser.add_argument("--step-ms", type=float, default=40, help="on a GPU that is not shared")
parser.add_argument("--launches", type=int, default=10, help="of a step")
parser.add_argument("--wait-every", type=int, default=100, help="steps between two waits for the GPU, as for a loss")
parser.add_argument("--steps", type=int, default=1600, help="of all workers together")
parser.add_argument("--every", type=int, help="steps between hand-overs; default: as the sidecar plans")
options = parser.parse_args()


def cycles_per_ms():
    began, ended = (torch.cuda.Event(enable_timing=True) for _ in range(2))
    torch.cuda._sleep(CYCLES)  # so that the GPU is busy while the host launches the next one
    began.record()
    torch.cuda._sleep(CYCLES)
    ended.record()
    ended.synchronize()
    return CYCLES / began.elapsed_time(ended)


def step():
    for _ in range(options.launches - 1):  # the optimiser has the last one
        torch.cuda._sleep(cycles)
    optimizer.step()
    if next(numbers) % options.wait_every == 0:
        torch.cuda.current_stream().synchronize()


torch.manual_seed(0)
model = torch.nn.Linear(2000, 1000).cuda()
model.bias.grad = torch.ones_like(model.bias)
optimizer = torch.optim.SGD(model.parameters(), lr=0.001, foreach=False)
cycles = round(max(cycles_per_ms() for _ in range(5)) * options.step_ms / (options.launches - 1))
numbers = itertools.count(1)
gpu_meter.measure(model, optimizer, step, options.steps, options.results, options.every)
