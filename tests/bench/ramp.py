"""Simulates 8 workers that train a small ResNet with SGD and no warm-up, with and without a ramp of the rate's factor.

The workers are copies of the model in one process. After each step, each of one half averages with a random one of the
other half. Gradients are computed with the sidecar's lookahead. CIFAR-10 is scaled down to 16 x 16 pixels.
"""

import argparse
import copy
import math
import pathlib
import time

import numpy
import torch
from torch import nn

WORKERS, BATCH, RATE = 8, 32, 0.1
LOOKAHEAD = 0.8 * (1 - 1 / WORKERS)  # see worker/script/exchange_plan.h
STEPS_TO_DOUBLE = 50  # the number of workers that the ramp counts
POWERS = {"sqrt": 0.5, "linear": 1}


def convolution(inputs, outputs, size=3, stride=1):
    return nn.Sequential(nn.Conv2d(inputs, outputs, size, stride, size // 2, bias=False), nn.BatchNorm2d(outputs))


class Block(nn.Module):
    def __init__(self, inputs, outputs):
        super().__init__()
        stride = outputs // inputs
        self.main = nn.Sequential(convolution(inputs, outputs, 3, stride), nn.ReLU(), convolution(outputs, outputs))
        self.shortcut = convolution(inputs, outputs, 1, stride) if stride > 1 else nn.Identity()

    def forward(self, x):
        return (self.main(x) + self.shortcut(x)).relu()


def read(folder, pattern):
    rows = torch.cat([torch.from_numpy(numpy.fromfile(each, "u1")) for each in sorted(folder.glob(pattern))])
    rows = rows.view(-1, 3073)
    images = [nn.functional.avg_pool2d(some.reshape(-1, 3, 32, 32) / 64 - 1.9, 2) for some in rows[:, 1:].split(1000)]
    return torch.cat(images).contiguous(memory_format=torch.channels_last), rows[:, 0].long()


def train(images, labels, steps, power, ramp):
    first = nn.Sequential(convolution(3, 16), nn.ReLU(), Block(16, 16), Block(16, 32), Block(32, 64),
                          nn.AdaptiveAvgPool2d(1), nn.Flatten(), nn.Linear(64, 10))
    models = [copy.deepcopy(first) for _ in range(WORKERS)]
    averaged = nn.utils.parameters_to_vector(first.parameters()).detach().repeat(WORKERS, 1)
    weights = averaged.clone()
    for row, model in zip(weights, models, strict=True):
        nn.utils.vector_to_parameters(row, model.parameters())  # they become views of the row
    optimizers = [torch.optim.SGD(each.parameters(), RATE, 0.9, weight_decay=1e-4, fused=True) for each in models]
    for step in range(steps):
        counted = min(WORKERS, 2 ** (step / STEPS_TO_DOUBLE)) if ramp else WORKERS
        before = weights.clone()
        for model, optimizer in zip(models, optimizers, strict=True):
            batch = torch.randint(len(images), [BATCH])
            optimizer.param_groups[0]["lr"] = RATE * counted**power * (1 + math.cos(math.pi * step / steps)) / 2
            optimizer.zero_grad()
            nn.functional.cross_entropy(model(images[batch]), labels[batch]).backward()
            optimizer.step()
        update = weights - before
        averaged += update
        for active in range(0, WORKERS, 2):
            pair = [active, 1 + 2 * int(torch.randint(WORKERS // 2, []))]
            averaged[pair] = averaged[pair].mean(0)
        weights.copy_(averaged + LOOKAHEAD * update)
    weights[0] = averaged.mean(0)
    torch.optim.swa_utils.update_bn(images[:2000].split(100), models[0])
    return models[0].eval()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=pathlib.Path, help="with the binary files of CIFAR-10")
    parser.add_argument("--steps", type=int, default=400, help="of each worker")
    parser.add_argument("--seeds", type=int, nargs="+", default=[0, 1, 2])
    parser.add_argument("--scales", nargs="+", choices=POWERS, default=list(POWERS))
    options = parser.parse_args()
    torch.set_num_threads(1)
    training, (images, labels) = read(options.folder, "data_batch_*.bin"), read(options.folder, "test_batch.bin")
    for seed in options.seeds:
        for name in options.scales:
            for ramp in (False, True):
                torch.manual_seed(seed)
                model = train(*training, options.steps, POWERS[name], ramp)
                with torch.no_grad():
                    found = torch.cat([model(some).argmax(1) for some in images.split(100)])
                print(f"seed {seed}, {name}, ramp {ramp}: accuracy {(found == labels).float().mean():.2%}; "
                      f"{time.process_time():.0f} s of CPU time so far", flush=True)


if __name__ == "__main__":
    main()
