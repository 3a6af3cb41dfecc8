"""Estimates how much of a gradient's square is signal, which all workers have, and not the noise of one batch.

The noise of two batches is independent. So the mean product of consecutive gradients is the signal's square, and the
mean of their squares is Adam's second moment. Both are kept for a sample of the weights, for as long as the optimiser
remembers its own second moment. Its state would not do: many optimisers lack a moment or quantise it, and Adam's first
moment forgets a large gradient long before the second does.
"""
from __future__ import annotations

import bisect
import itertools
import math
from collections import Counter, deque
from typing import Any, NamedTuple

import torch

from .._compat import shards

_TENSORS, _ELEMENTS = 8, 2048  # of the sample, at most
_MOST_BETWEEN = 8  # steps between two estimates; the first ones follow each other sooner
_MEMORY = 0.95  # the least share of the moments that outlasts a step
_SMOOTHING = 0.25  # the weight of a new estimate, after the first ones


class _Part(NamedTuple):
    """Evenly spaced elements of a parameter."""

    parameter: torch.Tensor
    group: int
    length: int
    stride: int

    def of(self, tensor: torch.Tensor) -> torch.Tensor:
        """Those of a tensor with the parameter's shape."""
        if tensor.is_sparse:
            places, columns = torch.arange(self.length, device=tensor.device) * self.stride, tensor.shape[1:].numel()
            rows = tensor.detach().index_select(0, places // columns).to_dense()
            return rows.reshape(self.length, -1).gather(1, (places % columns)[:, None])[:, 0]
        own = shards.local(tensor)
        return (own.contiguous() if 0 in own.stride() else own).as_strided((self.length,), (self.stride,))


def _choose(trained: list[tuple[torch.Tensor, int]]) -> list[_Part]:
    """From these parameters with their groups' numbers, in proportion to their sizes, and all on one device."""
    device = max((each for each, _ in trained), key=torch.numel).device
    trained = [each for each in trained if each[0].device == device]
    sizes = [shards.local(each).numel() for each, _ in trained]
    ends = list(itertools.accumulate(sizes))
    chosen = Counter(bisect.bisect(ends, (each + 0.5) / _TENSORS * ends[-1]) for each in range(_TENSORS))
    parts = []
    for at, times in chosen.items():
        length = min(sizes[at], times * _ELEMENTS // _TENSORS)
        # A stride that divides the length of a row would stay in a few columns.
        stride = next(each for each in range(sizes[at] // length, 0, -1) if math.gcd(each, sizes[at]) == 1)
        parts.append(_Part(*trained[at], length, stride))
    return parts


def _can_sample(parameter: torch.Tensor) -> bool:
    """Under tensor parallelism, a gradient may be sharded otherwise than its parameter."""
    gradient, own = parameter.grad, shards.local(parameter)
    return (gradient is not None and own.is_floating_point() and own.element_size() > 1 and own.numel() > 0
            and shards.is_plain(parameter)
            and (gradient.is_sparse or shards.is_plain(gradient) and shards.local(gradient).shape == own.shape))


def _memory(group: dict[str, Any]) -> float:
    """The share of the second moment that outlasts a step, as Adam and RMSprop name it."""
    betas = group.get("betas")
    own = betas[1] if isinstance(betas, (tuple, list)) and len(betas) > 1 else group.get("alpha")
    return own if isinstance(own, float) and _MEMORY < own < 1 else _MEMORY


class SignalShare:
    """For one optimiser. A step costs one small kernel, and nothing waits for a GPU."""

    def __init__(self, optimizer: Any, coupled: frozenset[int] = frozenset()) -> None:
        """`coupled`: the numbers of the groups whose weight decay the optimiser adds to the gradient."""
        self._optimizer, self._coupled = optimizer, coupled
        self._untrained = [(each, at) for at, group in enumerate(optimizer.param_groups) for each in group["params"]]
        self._trained: list[tuple[torch.Tensor, int]] = []
        self._parts: list[_Part] = []
        self._sample: torch.Tensor | None = None  # of this step
        self._samples: list[torch.Tensor] = []  # since the last estimate
        self._moments: torch.Tensor | None = None  # for each element: the products, and the squares
        self._stream: torch.cuda.Stream | None = None
        # Each on the GPU, whose memory must not be reused yet, and on the host.
        self._copying: deque[tuple[torch.Tensor, torch.Tensor, torch.cuda.Event]] = deque()
        self._mean, self._estimates, self.steps = 1.0, 0, 0

    @property
    def value(self) -> float:
        """From 0 to 1, and 1 until it is known. A gradient that changes its sign in each step is a signal too."""
        return min(abs(self._mean), 1.0)

    def note_gradients(self) -> None:
        """Before the step, which may overwrite them. Only the first call of a step counts."""
        if self._sample is not None:
            return
        if len(self._samples) <= 1:
            self._find_trained()
        if self._parts:
            self._sample = torch.cat([self._gradient(each) for each in self._parts])

    def after_step(self) -> None:
        self.steps += 1
        if self._sample is not None:
            self._samples.append(self._sample)
            self._sample = None
        if len(self._samples) > min(_MOST_BETWEEN, 1 + self.steps // _MOST_BETWEEN):
            self._to_host(self._estimate())
        elif not self._parts:  # nothing can be sampled
            self._note(math.nan)
        while self._copying and self._copying[0][2].query():
            self._note(self._copying.popleft()[1].item())

    def forget(self) -> None:
        """The earlier gradients, as the optimiser has."""
        self._samples, self._sample, self._moments = [], None, None

    def _find_trained(self) -> None:
        """A parameter counts from its first gradient on."""
        if new := [each for each in self._untrained if _can_sample(each[0])]:
            self._untrained = [each for each in self._untrained if each[0].grad is None]
            self._trained += new
            self._parts = _choose(self._trained)
            self.forget()

    def _gradient(self, part: _Part) -> torch.Tensor:
        if (gradient := part.parameter.grad) is None:
            return shards.local(part.parameter).new_zeros(part.length)
        decay = self._optimizer.param_groups[part.group].get("weight_decay") if part.group in self._coupled else 0
        if isinstance(decay, float) and decay:
            return part.of(gradient).add(part.of(part.parameter), alpha=decay)
        return part.of(gradient)

    def _estimate(self) -> torch.Tensor:
        """The mean over the elements that have had a gradient. With float16, some steps have infinite ones."""
        samples = torch.stack(self._samples).float().nan_to_num(0.0, 0.0, 0.0)
        self._samples = self._samples[-1:]
        earlier, later = samples[:-1], samples[1:]
        moments = torch.stack([2 * earlier * later, earlier * earlier + later * later]).sum(1)
        if self._moments is not None:
            memory = _memory(self._optimizer.param_groups[self._parts[0].group])
            moments = moments.add(self._moments, alpha=memory ** len(later))
        self._moments = moments
        return (moments[0] / moments[1]).clamp(-1, 1).nanmean()

    def _to_host(self, estimate: torch.Tensor) -> None:
        """In a stream of its own, or the training stream could be held up behind a copy of the weights."""
        if not estimate.is_cuda:
            self._note(estimate.item())
            return
        stream = self._stream = self._stream or torch.cuda.Stream(estimate.device)
        stream.wait_stream(torch.cuda.current_stream(estimate.device))
        with torch.cuda.stream(stream):
            self._copying.append((estimate, estimate.to("cpu", non_blocking=True), stream.record_event()))

    def _note(self, estimate: float) -> None:
        """NaN means that the sample has had no gradient. Gradients that are so rare are noise."""
        self._estimates += 1
        self._mean += max(1 / self._estimates, _SMOOTHING) * ((0.0 if math.isnan(estimate) else estimate) - self._mean)
