"""Lightning's callbacks that average the weights over time: StochasticWeightAveraging and WeightAveraging."""
from __future__ import annotations

import copy
import math
from typing import Any

import torch
from torch.optim import swa_utils

from .._compat import shards
from .._compat.lightning import Swa, WeightAverage, pl
from .._compat.torch import plain_name
from .._weights.tensors import model_tensors


def stochastic_averages(trainer: Any) -> list[Swa]:
    return [Swa(each) for each in trainer.callbacks if isinstance(each, pl.callbacks.StochasticWeightAveraging)]


class Averages:
    """Each worker keeps averages of its own model, so any of them can become the chief. A new worker gets a donor's."""

    def __init__(self, trainer: Any, stochastic: list[Swa], per_epoch: int) -> None:
        self._trainer, self._module = trainer, trainer.lightning_module
        self._stochastic, self._per_epoch = stochastic, per_epoch
        self._running = [WeightAverage(each) for each in trainer.callbacks
                         if isinstance(each, pl.callbacks.WeightAveraging)]
        self._all: list[Swa | WeightAverage] = [*stochastic, *self._running]
        self._step: int = trainer.global_step  # up to which they are updated
        for each in self._running:
            each.set_epoch(trainer.current_epoch - 1)  # Lightning's checkpoints do not have it

    def is_in_added_epoch(self) -> bool:
        return any(each.adds_epoch and self._trainer.current_epoch > each.callback.swa_end for each in self._stochastic)

    def follow_steps(self) -> None:
        """Makes the updates for all steps since the last call, whichever worker has made them."""
        steps = range(self._step, self._trainer.global_step)
        self._step += len(steps)
        for each in self._running:
            _update(each.averaged, self._module, sum(bool(each.callback.should_update(step_idx=at)) for at in steps))
            each.set_step(self._step)

    def follow_epochs(self, finished: bool) -> None:
        """At the end of an epoch: makes the updates for it, and for epochs that have passed without this worker."""
        epoch = self._trainer.current_epoch
        for each in self._running:
            epochs = range(each.progress()["epoch"] + 1, epoch + 1)
            _update(each.averaged, self._module, sum(bool(each.callback.should_update(epoch_idx=at)) for at in epochs))
            each.set_epoch(max(epoch, epochs.start - 1))
        for swa in self._stochastic if finished else ():
            # Does nothing if it has seen this epoch. Otherwise its average may still be the untrained model.
            swa.callback.on_train_epoch_start(self._trainer, self._module)

    def state_dict(self) -> dict[str, Any]:
        frozen = {plain_name(name) for name, each in self._module.named_parameters(remove_duplicate=False)
                  if not each.requires_grad}
        return {str(place): {"progress": progress, "epochs": self._step / self._per_epoch, "step": self._step,
                             "tensors": {name: own for name, own in model_tensors([each.model]) if name not in frozen}}
                for place, each in enumerate(self._all) if (progress := each.progress())["count"]}

    @torch.no_grad()
    def load_state_dict(self, states: dict[str, Any]) -> None:
        """The module has the job's tensors by now. Frozen ones are taken from it."""
        own = dict(model_tensors([self._module]))
        for place, each in enumerate(self._all):
            if (state := states.get(str(place))) is None:
                continue
            for name, tensor in model_tensors([each.model]):
                if name in state["tensors"]:
                    shards.copy_into(tensor, state["tensors"][name])
                else:
                    shards.local(tensor).copy_(shards.local(own[name]))
            each.set_progress(copy.deepcopy(state["progress"]))
            self._step = round(state["epochs"] * self._per_epoch)  # workers of other sizes count other steps
            if self._trainer.num_training_batches == math.inf:  # its one epoch is as long as the job, which may grow
                self._step = state.get("step", self._step)


def _update(averaged: Any, module: torch.nn.Module, times: int) -> None:
    """Updates an AveragedModel so many times. With PyTorch's own rules, that takes as long as one update."""
    own = averaged.multi_avg_fn
    rule = own or averaged.avg_fn
    if times < 2 or (rule is not None and getattr(rule, "__module__", "") != swa_utils.__name__):
        for _ in range(times):
            averaged.update_parameters(module)
        return
    averaged.multi_avg_fn = swa_utils.get_ema_multi_avg_fn(_kept(averaged, times))
    averaged.update_parameters(module)
    averaged.multi_avg_fn = own
    averaged.n_averaged += times - 1


def _kept(averaged: Any, times: int) -> float:
    """The weight that the present average has after so many updates."""
    kept, zero, first = torch.ones((), dtype=torch.float64), torch.zeros((), dtype=torch.float64), averaged.n_averaged
    for count in torch.arange(int(first), int(first) + times):
        if averaged.multi_avg_fn is not None:
            averaged.multi_avg_fn([kept], [zero], count)
        else:
            kept = (averaged.avg_fn or swa_utils.get_swa_avg_fn())(kept, zero, count)
    return float(kept)
