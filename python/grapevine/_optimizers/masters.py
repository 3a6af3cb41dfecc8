"""An optimiser's own copies of the weights.

Master weights are more precise, and overwrite the model in each step. Slow weights, as those of Lookahead, follow the
model and pull it back.
"""
from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import torch

from .._compat import shards
from .._types import Unsupported
from .probe import Finding, copies_in_state, other_tensors, probe, rounds_to, tensors_at, tensors_by_place
from .small_copy import parameters

_SEARCHES = (1, 2, 4, 8, 16, 32, 64)  # steps after which master weights are looked for, if the probe could not run
_ENOUGH_STEPS = 8  # for that search to find those of any optimiser that has them in its state


def _is_finer(master: torch.Tensor, weights: torch.Tensor) -> bool:
    """False for a mere copy of the initial weights, and for zeros."""
    exact = shards.local(master)
    return not torch.equal(exact, exact.to(weights.dtype).to(exact.dtype))


def _is_near(kept: torch.Tensor, weights: torch.Tensor) -> bool:
    return (kept.is_floating_point() and shards.is_plain(kept) and kept.shape == weights.shape
            and bool((kept.to(weights.device).float() - weights.float()).norm() < weights.float().norm() / 2))


def undoes_exchanges(optimizer: Any) -> Unsupported:
    return Unsupported(f"{type(optimizer).__name__} computes the weights from a state of its own, so its steps would "
                       "undo the averaging with other workers; use another optimizer. Schedule-free optimizers work, "
                       "and so do master weights in optimizer.state[parameter]")


class StateMasters:
    """Those that an optimiser keeps in each parameter's state, under any key; and its slow weights."""

    def __init__(self, optimizer: Any) -> None:
        self.optimizer = optimizer
        found = probe(optimizer)
        self._searching = found is None
        undoes, self.key, self._slow, self._undoes_part = found or Finding()
        if undoes:
            raise undoes_exchanges(optimizer)
        self._steps = 0
        self._sums: dict[Any, float] = {}  # of the entries that equalled the weights at the last search, by key

    def after_step(self) -> None:
        self._steps += 1
        if self._searching and self._steps in _SEARCHES:
            self._search()

    def slow_weights(self) -> list[dict[torch.Tensor, torch.Tensor]]:
        """Each by parameter."""
        return tensors_at(self.optimizer, self._slow) if self._slow else []

    @property
    def is_unknown(self) -> bool:
        """Neither the probe nor the search can tell whether its steps undo exchanges."""
        return self._searching and not self._slow and self._steps >= _ENOUGH_STEPS

    def has_hidden_copy(self) -> bool:
        """Whether it keeps a copy of the weights that exchanges do not change. Waits for a GPU."""
        if not self.is_unknown:
            return self._undoes_part
        largest = (max(tensors.items(), key=lambda pair: pair[0].numel())
                   for tensors in tensors_by_place(self.optimizer).values())
        return any(_is_near(shards.local(kept), shards.local(each)) for each, kept in largest)

    def adopt(self, key: Any) -> None:
        """Takes the key that another worker has found, since the job's weights come before the first step.

        Not for a float32 model, for which the optimiser may ignore the master weights in that worker's state.
        """
        if self._searching and key is not None and self._states(only_16_bits=True):
            self.key, self._searching = key, False

    def pairs(self) -> Iterable[tuple[torch.Tensor, torch.Tensor]]:
        """Parameters and their master weights, which the optimiser may create or replace in any step."""
        if self.key is None:
            return ()
        return ((each, state[self.key]) for each, state in self.optimizer.state.items()
                if isinstance(state, dict) and isinstance(state.get(self.key), torch.Tensor))

    def _states(self, only_16_bits: bool) -> list[tuple[torch.Tensor, dict[Any, Any]]]:
        return [(each, self.optimizer.state.get(each, {})) for each in parameters(self.optimizer)
                if each.requires_grad and (each.element_size() == 2 or not only_16_bits)]

    def _search(self) -> None:
        """Recognises master weights by their values."""
        states = self._states(only_16_bits=True)
        for key, pairs in copies_in_state(states).items():
            if any(_is_finer(*pair) for pair in pairs):
                self.adopt(key)
                return
        if states:
            in_state = {id(value) for _, state in states for value in state.values()}
            weights = max((each for each, _ in states), key=torch.numel)
            if any(id(each) not in in_state and rounds_to(each, weights) and _is_finer(each, weights)
                   for each in other_tensors(self.optimizer)):
                raise undoes_exchanges(self.optimizer)
        self._search_equal_copies()

    def _search_equal_copies(self) -> None:
        """An entry that changes and always equals the weights may overwrite them. It does no harm to keep it equal."""
        copies = copies_in_state(self._states(only_16_bits=False))
        before, self._sums = self._sums, {key: sum(shards.local(each).float().sum().item() for each, _ in pairs)
                                          for key, pairs in copies.items()}
        self._slow = self._slow or tuple(("state", key) for key, now in self._sums.items()
                                         if before.get(key, now) != now)


def outside_of(models: list[torch.nn.Module],
               optimizers: list[Any]) -> tuple[dict[torch.Tensor, torch.Tensor], list[torch.Tensor]]:
    """The tensors that optimisers update and the models lack: master weights by their parameter, and all others.

    Master weights are recognised by their values. Those with equal values are paired in order: see `check_pairs`.
    """
    own = dict.fromkeys(each for model in models for each in model.parameters())
    updated = dict.fromkeys(each for optimizer in optimizers for each in parameters(optimizer))
    free = [each for each in own if each not in updated and each.requires_grad]
    outside = [each for each in updated if each.requires_grad and each not in own]
    pairs: dict[torch.Tensor, torch.Tensor] = {}
    strays = []
    for master in outside:
        number = next((number for number, each in enumerate(free)
                       if master.device == each.device and rounds_to(master, each)), None)
        if number is None:
            strays.append(master)
        else:
            pairs[free.pop(number)] = master
    if all(master.dtype == each.dtype for each, master in pairs.items()):  # such as a copy of the model
        return {}, outside
    return pairs, strays


def pair_separate_masters(models: list[torch.nn.Module], optimizers: list[Any]) -> dict[torch.Tensor, torch.Tensor]:
    """By parameter, the tensors that optimisers update in its place, and that the script copies into the model."""
    pairs, strays = outside_of(models, optimizers)
    if strays:
        raise Unsupported(f"the optimizer updates {len(strays)} tensors that belong to no model passed to join(), so "
                          "they would not be averaged; pass all models in a list, and make a single tensor an "
                          "nn.Parameter in an nn.ParameterList. If they are master weights, each must have the shape, "
                          "the device and the values of one parameter")
    return pairs


def check_pairs(pairs: dict[torch.Tensor, torch.Tensor]) -> None:
    """Call it when the script has copied the master weights into the model."""
    if not all(rounds_to(master, each) for each, master in pairs.items()):
        raise Unsupported("the optimizer updates tensors that belong to no model passed to join(), and that no longer "
                          "equal its parameters; pass all models in a list. If they are master weights, list them in "
                          "the order of model.parameters(), and copy them into the model after each step")
