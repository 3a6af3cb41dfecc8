"""Gives a framework's model the weights of a checkpoint before it joins the job, so that copies of it have them too."""
from __future__ import annotations

import contextlib
import gc
import os
import pathlib
import weakref
from collections.abc import Mapping

import torch

from .._compat import shards
from .._compat.wrappers import unwrap
from .._job.worker import Worker
from .._optimizers.optimizer_weights import OptimizerWeights
from .._types import Unsupported
from .._weights import checkpoint
from .._weights.checkpoint import load_matching, newest_of_job, with_values
from .._weights.tensors import model_tensors, modules

_SAMPLED = 64  # values of each tensor, by which a copy is recognised

Tensors = Mapping[str, torch.Tensor]


class FirstWeights:
    """Of `--from`. The job trains as if the script had built its model with them, and had then made its copies."""

    def __init__(self, model: torch.nn.Module, path: str) -> None:
        """Loads the tensors that the model has by now."""
        if not os.path.exists(path):
            raise Unsupported(f"this node does not find the checkpoint of --from; it must be at {path}")
        self.path, self._tensors = path, _of_model(checkpoint.read(pathlib.Path(path)), model)
        self._prefix, core = _core(model)
        self._names, self._initial = _parameter_names(core), _samples(core)
        self.copies: weakref.WeakSet[torch.nn.Module] = weakref.WeakSet()  # outside the model
        self._copied: set[str] = set()  # the tensors in parts of the model that are copies of other parts
        load_matching([model], self._tensors)
        self.load_copies()
        self._parts, self._loaded = [prefix for prefix, _ in modules([model])], _samples(model)

    def load_copies(self) -> None:
        """Loads each module that has the model's initial weights, such as a reference model from the same files."""
        tensors = _under(self._prefix, self._tensors)
        for each in [each for each in gc.get_objects() if issubclass(type(each), torch.nn.Module)]:
            if _parameter_names(each) == self._names and _are_in(_samples(each), self._initial):
                load_matching([each], tensors)
                self.copies.add(each)

    def load_new_parts(self, model: torch.nn.Module) -> None:
        """After the script has completed the model. A new part that is a copy of another one stays that."""
        for prefix, module in modules([model]):
            samples = {} if prefix in self._parts else _samples(module)
            if (any(len(each.unique()) > 1 for each in samples.values())  # all new normalisations are equal
                    and any(_are_in(samples, self._loaded, part) for part in self._parts)):
                self._copied |= {prefix + name for name in samples}
        tensors = _of_model(self._tensors, model)
        load_matching([model], {name: each for name, each in tensors.items() if name not in self._copied})

    def finish(self, worker: Worker, has_own_checkpoint: bool) -> None:
        """Loads all models that the worker has registered, and raises if they do not fit."""
        models = worker.replica.models
        keep = {"0." * (len(models) > 1) + name for name in self._copied}
        worker.transfer.load_weights(self.path, OptimizerWeights(models, worker.replica.optimizers),
                                     keep=dict(model_tensors(models)).keys() if has_own_checkpoint else keep)
        self._tensors = {}  # which unmaps the file


_begun: weakref.WeakKeyDictionary[torch.nn.Module, FirstWeights] = weakref.WeakKeyDictionary()


def first_weights(model: torch.nn.Module) -> FirstWeights | None:
    """None without `--from`. The first call for a model loads them."""
    if (path := os.environ.get("GRAPEVINE_FROM")) and unwrap(model) not in _begun:
        _begun[unwrap(model)] = FirstWeights(unwrap(model), path)
    return _begun.get(unwrap(model))


def load_newest(model: torch.nn.Module) -> None:
    """Of this job. Its present weights arrive when the worker joins."""
    load_matching([model], _of_model(newest_of_job(), model))


def _of_model(tensors: Tensors, model: torch.nn.Module) -> Tensors:
    """A job that trains further parameters has the model as the first of two."""
    return max(tensors, _under("0.", tensors), key=lambda each: len(each.keys() & dict(model_tensors([model]))))


def _under(prefix: str, tensors: Tensors) -> Tensors:
    return {name.removeprefix(prefix): each for name, each in tensors.items() if name.startswith(prefix)}


def _core(model: torch.nn.Module) -> tuple[str, torch.nn.Module]:
    """The innermost module with all parameters, as the network in a LightningModule. A copy of either contains it."""
    count = len(_parameter_names(model))
    return [each for each in modules([model]) if len(_parameter_names(each[1])) == count][-1 if count else 0]


def _parameter_names(module: torch.nn.Module) -> list[str]:
    with contextlib.suppress(AttributeError):  # its constructor has not run
        return [name for name, _ in module.named_parameters()]
    return []


def _samples(module: torch.nn.Module) -> Tensors:
    return {name: each.flatten()[::each.numel() // _SAMPLED + 1].to("cpu", copy=True)
            for name, each in with_values([module]) if shards.is_plain(each) and each.is_floating_point()}


def _are_in(samples: Tensors, others: Tensors, prefix: str = "") -> bool:
    """One of the two may have been converted to another type."""
    def is_equal(one: torch.Tensor, other: torch.Tensor | None) -> bool:
        return other is not None and (one.to(other.dtype).equal(other) or other.to(one.dtype).equal(one))

    return bool(samples) and all(is_equal(each, others.get(prefix + name)) for name, each in samples.items())
