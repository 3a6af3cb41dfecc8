"""What the scripts on a GPU train. It is small, since each operation of a pretended GPU runs in Python."""

import os
import pathlib
import time

import torch

import grapevine
from grapevine._job import note_loop

BATCH, EPOCHS, RATE = 20, 4, 0.2

torch.manual_seed(1)
x = torch.randn(600, 8)
y = (x.sum(1) > 0).long()
SAMPLES = [{"x": features, "labels": label} for features, label in zip(x[:500], y[:500], strict=True)]


class Network(torch.nn.Module):
    """Has weights of two types, as LoRA on a bfloat16 model may."""

    def __init__(self):
        super().__init__()
        self.layer = torch.nn.Linear(8, 2, bias=False)
        self.bias = torch.nn.Parameter(torch.zeros(2, dtype=torch.bfloat16))

    def forward(self, x, labels):
        if torch.is_grad_enabled():  # steps are slow until both workers have joined
            time.sleep(0.01 if grapevine.status().members > 1 else 0.2)
        logits = self.layer(x) + self.bias
        return {"loss": torch.nn.functional.cross_entropy(logits, labels), "logits": logits}

    @torch.no_grad()
    def accuracy(self):
        """Fails unless the model is on the GPU."""
        return (self(x[500:].cuda(), y[500:].cuda())["logits"].argmax(1).cpu() == y[500:]).float().mean()


def wait_for_the_other_worker():
    """Until both have imported their libraries, so that neither trains alone."""
    note_loop()  # the others may run the top of the script
    folder = pathlib.Path(os.environ["TRAINED"])
    (folder / os.environ["GRAPEVINE_POD"]).touch()
    while len(list(folder.iterdir())) < 2:
        time.sleep(0.05)
