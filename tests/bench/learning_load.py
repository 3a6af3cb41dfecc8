"""Further weights that give the small model of learning_gpt.py the size of a large one. They are only load."""

import itertools
import math
import random
import time
from typing import Any

import torch

ROWS, COLUMNS = 4000, 500  # of a tensor
SPARE_ROWS = 2000
MOMENTUM = 0.9
FORWARD_SHARE = 1 / 3  # of a step


class Noise:
    """Resembles AdamW's updates for random gradients and a rate of 1, and costs no time in a step.

    Each row of one pool follows from the row before it, as under momentum, and a tensor's view moves on by a row in
    each step. Without that correlation, these weights would tell Grapevine that the training has no momentum.
    """

    def __init__(self, seed: int, tensors: int) -> None:
        self._pool = torch.randn(ROWS + SPARE_ROWS, COLUMNS, generator=torch.Generator().manual_seed(seed))
        self._pool[0] *= math.sqrt((1 - MOMENTUM) / (1 + MOMENTUM))
        for before, row in itertools.pairwise(self._pool):
            row.lerp_(before, MOMENTUM)
        self._first_rows = random.Random(seed).sample(range(SPARE_ROWS), tensors)

    def next(self, tensor: int, rows: int) -> torch.Tensor:
        first = self._first_rows[tensor] = (self._first_rows[tensor] + 1) % SPARE_ROWS
        return self._pool[first:first + rows]


class _NoisyGradient(torch.autograd.Function):
    """Adds nothing to the loss. Its backward pass ends at the time `due`, and gives `weights` the next noise."""

    @staticmethod
    def forward(context: Any, weights: torch.Tensor, noise: Noise, tensor: int, due: float) -> torch.Tensor:
        context.arguments = noise, tensor, len(weights), due
        return weights.new_zeros(())

    @staticmethod
    def backward(context: Any, *_: torch.Tensor) -> tuple[torch.Tensor, None, None, None]:
        noise, tensor, rows, due = context.arguments
        time.sleep(max(0, due - time.monotonic()))
        return noise.next(tensor, rows), None, None, None  # a view that nobody else holds is not copied


class Loaded(torch.nn.Module):
    """A model with `count` further weights, whose steps take `seconds`, as if a GPU computed them.

    That time covers both passes and the update of the further weights. All else lengthens a step: the loader,
    Grapevine's hooks, and the wait for DDP's all-reduce. The gradients appear one by one during the backward pass, so
    that DDP can send some while it waits for others.
    """

    def __init__(self, model: torch.nn.Module, count: int, seconds: float, noise_seed: int) -> None:
        super().__init__()
        self.model = model
        rows = math.ceil(count / COLUMNS)
        self.further = torch.nn.ParameterList(torch.empty(min(ROWS, rows - first), COLUMNS).normal_(std=0.05)
                                              for first in range(0, rows, ROWS))
        self._noise = Noise(noise_seed, len(self.further))
        self._seconds, self._update_seconds = seconds, 0.0

    def forward(self, samples: torch.Tensor) -> torch.Tensor:
        """The model's loss. The backward pass goes through the model first, and then from the last tensor down."""
        end = time.monotonic() + self._seconds - self._update_seconds
        pause = (1 - FORWARD_SHARE) * self._seconds / len(self.further)
        zero = sum(_NoisyGradient.apply(weights, self._noise, at, end - at * pause)
                   for at, weights in enumerate(self.further))
        loss: torch.Tensor = self.model(samples) + zero
        return loss

    @torch.no_grad()
    def update(self, optimizer: torch.optim.Optimizer, *_: object) -> None:
        """Plain SGD, as the last hook before the step of the optimiser whose last group has the further weights.

        That optimiser then skips them, so an iteration still has one step, and they change within it.
        """
        began = time.monotonic()
        for weights in self.further:
            weights.sub_(weights.grad, alpha=optimizer.param_groups[-1]["lr"])
            weights.grad = None
        self._update_seconds = time.monotonic() - began
