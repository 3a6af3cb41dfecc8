"""A fake sidecar whose exchanges change the weights, and a small model to train with it."""

import contextlib
import math
from unittest import mock

import torch

import fake_sidecar
import grapevine
from grapevine import _job

PLAN = {"every": 1, "wait": 0, "exchange_steps": 0}


class ExchangingSidecar(fake_sidecar.FakeSidecar):
    """Answers each hand-over with `change` for all weights. The script adds that after its next step."""

    change = 0.0
    parts = None  # yields the range that has the next change
    replacement = None  # the weights that the script gets next, in place of a change
    members, lr_scale = 1, "none"

    @property
    def weights(self):
        count = sum(math.prod(shape) for _, shape, _ in self.model["tensors"])
        return torch.frombuffer(self._buffer, dtype=torch.float32, count=count)

    def send(self, message, files=()):
        super().send(message, files)
        if message["kind"] in ("model", "weights", "finalized"):
            self.sent = self.weights.clone()
        if message["kind"] in ("model", "weights") and self.replacement is not None:
            self.weights.copy_(self.replacement)
            self.replacement = None
        elif message["kind"] == "weights":
            self.weights.fill_(self.change)
            self._answers[-1]["add"] = True
            if self.parts:
                self._answers[-1]["changes"] = [next(self.parts)]

    def read(self, seconds):
        message = super().read(seconds)
        if message and message["kind"] == "finalize":
            self.weights.copy_(self.sent + self.change)
        plan = {**PLAN, "lr_scale": self.lr_scale}
        return {**message, "plan": plan, "members": self.members} if message and "plan" in message else message


def network(dtype=torch.float32, seed=0):
    torch.manual_seed(seed)
    return torch.nn.Sequential(torch.nn.Linear(5, 4, bias=False), torch.nn.Linear(4, 3, bias=False)).to(dtype)


def flat(tensors):
    return torch.cat([each.detach().float().flatten() for each in tensors])


def step(model, optimizer):
    """With gradients that do not depend on the weights, so that only the optimiser can undo a change."""
    def closure():
        for each in model.parameters():
            each.grad = torch.linspace(-1, 2, each.numel()).view_as(each).to(each.dtype)
        return torch.ones(())

    optimizer.step(closure)


def worker():
    return _job.current()


class ExchangeTest(fake_sidecar.SidecarTest):
    @contextlib.contextmanager
    def exchanging(self, steps, **settings):
        """A job of so many steps. `settings` are attributes of its sidecar."""
        with (mock.patch("fake_sidecar.FakeSidecar", ExchangingSidecar),
              self.job(fake_sidecar.batches(*range(steps)), fake_sidecar.end(steps)) as sidecar):
            vars(sidecar).update(settings)
            yield sidecar
            sidecar.unplayed.clear()

    def train(self, model, optimizer, steps, make_step=step, **settings):
        """Returns the weights after the last step."""
        with self.exchanging(steps, **settings):
            grapevine.join(model, optimizer)
            for _ in grapevine.steps(steps):
                make_step(model, optimizer)
            return flat(model.parameters())
