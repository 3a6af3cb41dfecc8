"""Master weights: an optimiser's more precise copy of the weights, which overwrites the model in each step."""

from collections.abc import Callable, Iterable
from typing import Any

import torch

from .._compat import shards
from .._types import Unsupported
from .probe import Finding, copies_in_state, other_tensors, parameters, probe, rounds_to
from .swap import SwapCheck

_SEARCHES = (1, 2, 4, 8, 16, 32, 64)  # steps after which master weights are looked for, if the probe could not run
_PARTLY, _WHOLLY = 0.15, 0.9  # shares of a swap that a step has undone; master weights undo all of it
_UNDONE_SWAPS = 2  # after which an optimiser is refused; a single one may be an unusually large update


def _is_finer(master: torch.Tensor, weights: torch.Tensor) -> bool:
    """False for a mere copy of the initial weights, and for zeros."""
    exact = shards.local(master)
    return not torch.equal(exact, exact.to(weights.dtype).to(exact.dtype))


def undoes_exchanges(optimizer: Any) -> Unsupported:
    return Unsupported(f"{type(optimizer).__name__} computes the weights from a state of its own, so its steps would "
                       "undo the averaging with other workers; use another optimizer. Schedule-free optimizers work, "
                       "and so do master weights in optimizer.state[parameter]")


class StateMasters:
    """Those that an optimiser keeps in each parameter's state, under any key."""

    def __init__(self, optimizer: Any) -> None:
        self.optimizer = optimizer
        found = probe(optimizer)
        self._searching = found is None
        undoes, self.key = found or Finding()
        if undoes:
            raise undoes_exchanges(optimizer)
        self._steps = self._undone_swaps = 0
        self._swap = SwapCheck(optimizer)

    def begin_swap_check(self) -> Callable[[], None] | None:
        return self._swap.before_step() if self._searching else None

    def after_step(self) -> None:
        self._steps += 1
        if (lost := self._swap.after_step()) > _PARTLY:
            self._note_undone_swap(lost)
        if self._searching and self._steps in _SEARCHES:
            self._search()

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

    def _note_undone_swap(self, lost: float) -> None:
        keys = list(copies_in_state(self._states(only_16_bits=False))) if lost > _WHOLLY else []
        if not keys:
            self._undone_swaps += 1
            if self._undone_swaps == _UNDONE_SWAPS:
                raise undoes_exchanges(self.optimizer)
        elif len(keys) == 1:  # a copy of the initial weights differs from them only later
            self.key, self._searching = keys[0], False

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


def pair_separate_masters(models: list[torch.nn.Module], optimizers: list[Any]) -> dict[torch.Tensor, torch.Tensor]:
    """By parameter, the tensors that optimisers update in its place, and that the script copies into the model.

    They are recognised by their values. Those with equal values are paired in order: see `check_pairs`.
    """
    own = dict.fromkeys(each for model in models for each in model.parameters())
    updated = dict.fromkeys(each for optimizer in optimizers for each in parameters(optimizer))
    free = [each for each in own if each not in updated and each.requires_grad]
    pairs: dict[torch.Tensor, torch.Tensor] = {}
    strays = 0
    for master in (each for each in updated if each.requires_grad and each not in own):
        number = next((number for number, each in enumerate(free)
                       if master.device == each.device and rounds_to(master, each)), None)
        if number is None:
            strays += 1
        else:
            pairs[free.pop(number)] = master
    if all(master.dtype == each.dtype for each, master in pairs.items()):  # such as a copy of the model
        strays += len(pairs)
    if strays:
        raise Unsupported(f"the optimizer updates {strays} tensors that belong to no model passed to join(), so they "
                          "would not be averaged; pass all models in a list. If they are master weights, each must "
                          "have the shape, the device and the values of one parameter")
    return pairs


def check_pairs(pairs: dict[torch.Tensor, torch.Tensor]) -> None:
    """Call it when the script has copied the master weights into the model."""
    if not all(rounds_to(master, each) for each, master in pairs.items()):
        raise Unsupported("the optimizer updates tensors that belong to no model passed to join(), and that no longer "
                          "equal its parameters; pass all models in a list. If they are master weights, list them in "
                          "the order of model.parameters(), and copy them into the model after each step")
