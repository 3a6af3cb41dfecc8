"""A script with 124 M parameters on a GPU, for gpu.py. python/ and tests/python/ must be in PYTHONPATH.

stop     prints for how long a hand-over stops training, as a line of JSON for each way of copying; needs no job
train    trains under `grapevine run`, and appends each worker's figures to --results as a line of JSON
"""

import argparse
import json
import time

import torch

from grapevine._weights.buffer import SharedBuffer
from single import Single

PASSES = 4  # whose gradients make a step

parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
parser.add_argument("what", choices=("stop", "train"))
parser.add_argument("--layers", type=int, default=30)
parser.add_argument("--width", type=int, default=2032)
parser.add_argument("--tokens", type=int, default=4096, help="of a pass")
parser.add_argument("--steps", type=int, default=20, help="of each measurement; `train` makes twenty times as many")
parser.add_argument("--results", metavar="FILE")
parser.add_argument("--every", type=int, help="steps between hand-overs; default: as the sidecar plans")
options = parser.parse_args()

torch.set_float32_matmul_precision("high")
model = torch.nn.ModuleList(torch.nn.Linear(options.width, options.width, bias=False)
                            for _ in range(options.layers)).cuda()
optimizer = torch.optim.SGD(model.parameters(), lr=1e-4)
tokens = torch.randn(options.tokens, options.width).cuda()


def step():
    optimizer.zero_grad()
    for _ in range(PASSES):
        x = tokens
        for layer in model:
            x = x + layer(x) / options.layers
        x.square().mean().backward()
    optimizer.step()


def milliseconds(work):
    """For each of several calls, after one that is not timed."""
    work()
    torch.cuda.synchronize()
    began = time.perf_counter()
    for _ in range(options.steps):
        work()
    torch.cuda.synchronize()
    return 1e3 * (time.perf_counter() - began) / options.steps


def measure_stop():
    buffer = SharedBuffer([model], 0, [], Single())

    def two_steps_and_a_hand_over():
        """The weights leave during the first step, and a change arrives during the second."""
        buffer.put(rounded=True)
        step()
        buffer.wait()
        buffer.load()
        step()
        buffer.add()
        torch._foreach_mul_([each.data for each in model.parameters()], 0.5)  # the change was the weights themselves

    plain = milliseconds(step)
    for way in ("in pieces", "side stream"):
        longer = milliseconds(two_steps_and_a_hand_over) - 2 * plain
        stop = 1e3 * buffer.stopped_seconds() / (options.steps + 1)
        print(json.dumps({"way": way, "step_ms": plain, "stop_ms": stop, "longer_ms": longer}), flush=True)
        buffer.enlarge()


if options.what == "stop":
    measure_stop()
else:
    import gpu_meter

    gpu_meter.measure(model, optimizer, step, 20 * options.steps, options.results, options.every)
