"""Gives a framework's model the weights of a checkpoint before it joins the job, so that copies of it have them too."""
from __future__ import annotations

import pathlib
import weakref

import torch

from .._compat.wrappers import unwrap
from .._job.worker import Worker
from .._optimizers.optimizer_weights import OptimizerWeights
from .._weights import checkpoint
from .._weights.checkpoint import load_matching, newest_of_job
from .._weights.copies import Copies, Tensors, are_in, samples_of, under
from .._weights.tensors import model_tensors, modules


class FirstWeights:
    """Of `--from`. The job trains as if the script had built its model with them, and had then made its copies."""

    def __init__(self, model: torch.nn.Module, path: str) -> None:
        """Loads the tensors that the model has by now."""
        self.path, self._tensors = path, _of_model(checkpoint.read(pathlib.Path(path)), model)
        self.copies = Copies(model)
        self._copied: set[str] = set()  # the tensors in parts of the model that are copies of other parts
        load_matching([model], self._tensors)
        self.load_copies()
        self._parts, self._loaded = [prefix for prefix, _ in modules([model])], samples_of(model)

    def load_copies(self) -> None:
        self.copies.load(self._tensors)

    def load_new_parts(self, model: torch.nn.Module) -> None:
        """After the script has completed the model. A new part that is a copy of another one stays that."""
        for prefix, module in modules([model]):
            samples = {} if prefix in self._parts else samples_of(module)
            if (any(len(each.unique()) > 1 for each in samples.values())  # all new normalisations are equal
                    and any(are_in(samples, self._loaded, part) for part in self._parts)):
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
    if (path := checkpoint.first_of_job()) and unwrap(model) not in _begun:
        _begun[unwrap(model)] = FirstWeights(unwrap(model), path)
    return _begun.get(unwrap(model))


def load_newest(model: torch.nn.Module) -> None:
    """Of this job. Its present weights arrive when the worker joins."""
    checkpoint.load_before_loop([model], _of_model(newest_of_job(), model))


def _of_model(tensors: Tensors, model: torch.nn.Module) -> Tensors:
    """A job that trains further parameters has the model as the first of two."""
    return max(tensors, under("0.", tensors), key=lambda each: len(each.keys() & dict(model_tensors([model]))))
