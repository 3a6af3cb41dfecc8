"""Estimates BatchNorm's statistics again at the end: their average is not right for the averaged model."""

import contextlib
import itertools
from collections.abc import Iterable
from typing import Any

import torch

from .._compat.torch import ForwardHook, batch_norms
from .._optimizers.hooks import is_capturing
from .._sidecar.connection import Connection
from .._weights.health import are_finite

_BATCHES = 100
_MOST_SHIFT, _MOST_FACTOR = 0.5, 2.0  # of the first layer's mean, in standard deviations, and of its variance


def _count(layer: Any) -> int:
    return int(layer.num_batches_tracked or 0)


def _input_of(batch: Any) -> Any:
    return batch[0] if isinstance(batch, (list, tuple)) and batch else batch


def _agrees(layer: Any, trained: dict[str, torch.Tensor]) -> bool:
    """Whether the layer has seen about the same values as in training, in a typical channel."""
    variance = trained["running_var"].float() + layer.eps
    shift = (layer.running_mean - trained["running_mean"]).abs() / variance.sqrt()
    factor = (layer.running_var.float() + layer.eps) / variance
    return bool(shift.mean() <= _MOST_SHIFT and factor.log().abs().mean().exp() <= _MOST_FACTOR)


@torch.no_grad()
def _run(model: torch.nn.Module, layers: list[Any], batches: Iterable[Any]) -> None:
    with contextlib.ExitStack() as undo:
        for module in model.modules():
            undo.callback(setattr, module, "training", module.training)
        model.eval()
        for layer in layers:
            undo.callback(setattr, layer, "momentum", layer.momentum)
            layer.reset_running_stats()
            layer.momentum = None  # the mean of all batches
            layer.train()
        device = next(model.parameters()).device
        for batch in itertools.islice(batches, _BATCHES):
            model(_input_of(batch).to(device))


def _estimate(model: torch.nn.Module, trained: dict[Any, dict[str, torch.Tensor]], batches: Iterable[Any],
              gets_batches: bool) -> str:
    """`trained`: the buffers of each layer. Returns why the estimate cannot be used, if so."""
    try:
        _run(model, list(trained), batches)
    except Exception as error:  # the model may need other arguments
        return f"the model cannot be called with the loader's batches ({error!r})"
    if not (used := [each for each in trained if _count(each)]):
        return "a call of the model does not use these layers"
    if not are_finite(each for layer in used for each in layer.buffers()):
        return "their new estimate is not finite"
    if not gets_batches and not _agrees(used[0], trained[used[0]]):
        return "the loader's batches give other statistics than training has, as when the loop transforms them"
    return ""


class Statistics:
    def __init__(self, connection: Connection, models: list[torch.nn.Module]) -> None:
        self._connection, self._models = connection, models
        self._counts = {layer: _count(layer) for model in models for layer in batch_norms(model)}
        self._gets_batches: dict[int, bool] = {}  # by a model's id(): all watched calls had a batch's first element
        self._batches = 0  # since this worker has had peers
        self._input: torch.Tensor | None = None  # a copy of that element, while the calls are watched
        self._calls = ForwardHook(self._note_call)

    @property
    def has_layers(self) -> bool:
        return bool(self._counts)

    def note_batch(self, batch: Any) -> None:
        """Watches the calls with the second one. By then it is known whether the script compiles."""
        self._batches += self._connection.had_peers
        first = _input_of(batch) if self._batches == 2 else None
        self._input = first.detach().clone() if isinstance(first, torch.Tensor) else None
        self._calls.switch(self._input is not None)

    def _note_call(self, module: torch.nn.Module, args: tuple[Any, ...]) -> None:
        if self._input is None or not any(module is each for each in self._models) or not module.training:
            return
        equal = False
        with contextlib.suppress(Exception):  # the arguments may be anything
            equal = not is_capturing() and len(args) == 1 and args[0].equal(self._input.to(args[0].device))
        self._gets_batches[id(module)] = equal and self._gets_batches.get(id(module), True)

    def estimate(self, batches: Iterable[Any] | None) -> None:
        """Calls each model with the first element of some batches. Where that fails, the averages stay."""
        self._calls.switch(False)
        for model in self._models if self._connection.had_peers else ():
            # Layers that the script keeps in eval() have trained with their statistics, so those stay.
            trained = {layer: {name: each.clone() for name, each in layer.named_buffers(recurse=False)}
                       for layer in batch_norms(model) if _count(layer) != self._counts.get(layer, 0)}
            if not trained or batches is None:
                continue
            if cause := _estimate(model, trained, batches, self._gets_batches.get(id(model), False)):
                self._connection.warn("StatisticsNotEstimated", "BatchNorm statistics are averaged over the workers "
                                      f"and not estimated again, because {cause}")
            for layer, buffers in trained.items():
                for name, each in buffers.items() if cause or not _count(layer) else ():
                    layer.get_buffer(name).copy_(each)
