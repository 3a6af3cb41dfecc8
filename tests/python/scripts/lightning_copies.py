"""Copies its network at each place where Lightning's scripts do. Each step adds 1 to each trained weight."""

import copy
import json
import os
import pathlib

import lightning
import torch

import grapevine.lightning


def layer(first):
    made = torch.nn.Linear(2, 1, bias=False)
    made.weight.data = torch.tensor([[first, first + 0.5]])
    return made


network = layer(1.0)
copies, start = {"before_fit": copy.deepcopy(network)}, {}


class Module(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.network = network

    def setup(self, stage):
        self.head, copies["setup"] = layer(0.0), copy.deepcopy(network)
        if os.environ.get("TEACHER", "1"):
            self.teacher = copies["teacher"] = copy.deepcopy(network).requires_grad_(False)

    def configure_optimizers(self):
        copies["configure_optimizers"] = copy.deepcopy(network)
        return torch.optim.SGD([network.weight, self.head.weight], 1)

    def on_fit_start(self):
        copies["on_fit_start"] = copy.deepcopy(network)

    def training_step(self, *_):
        for name, each in {**copies, "model": network, "head": self.head}.items():
            start.setdefault(name, each.weight[0, 0].item())
        return -network.weight.sum() - self.head.weight.sum()


trainer = lightning.Trainer(accelerator="cpu", max_epochs=int(os.environ["STEPS"]), logger=False,
                            enable_checkpointing=False, callbacks=[grapevine.lightning.GossipCallback()])
trainer.fit(Module(), torch.utils.data.DataLoader([0]))
pathlib.Path(os.environ["SAVED"]).write_text(json.dumps({"start": start, "end": network.weight[0, 0].item()}))
