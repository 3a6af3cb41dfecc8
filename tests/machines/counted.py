"""A training script that notes each sample that it has trained on. It is slow until a file `hurry` exists."""

import os
import signal
import time

import torch

import grapevine

SAMPLES = 6400

os.environ["CUDA_VISIBLE_DEVICES"] = "-1"  # the GPUs of the tests' Slurm are made up
model = torch.nn.Linear(1, 1)
optimizer = torch.optim.SGD(model.parameters(), lr=0.01)
loader = grapevine.loader(torch.arange(SAMPLES), batch_size=2, num_workers=1)
grapevine.join(model, optimizer, every=10)  # its steps are so short that it would be warned of rare exchanges
with open(f"samples-{os.environ['GRAPEVINE_POD_UID']}", "w", buffering=1) as notes:
    for _ in grapevine.epochs(1):
        for numbers in loader:
            time.sleep(0 if os.path.exists("hurry") else 0.25)
            optimizer.zero_grad()
            (model(numbers[:, None] / SAMPLES) - 1).square().mean().backward()
            leave, came = signal.getsignal(signal.SIGTERM), []
            signal.signal(signal.SIGTERM, lambda *_, came=came: came.append(True))  # not between a step and its note
            optimizer.step()
            if not grapevine._here().batches.extra:  # the batch of an empty epoch, whose learning rate is 0
                print(*numbers.tolist(), file=notes)
            signal.signal(signal.SIGTERM, leave)
            if came:
                signal.raise_signal(signal.SIGTERM)
grapevine.finish()
