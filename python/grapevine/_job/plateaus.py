"""The progress of each `ReduceLROnPlateau` that the script has not passed to `join`, or that a callback has added."""
from __future__ import annotations

import functools
from typing import Any

from torch.optim.lr_scheduler import ReduceLROnPlateau

from .._compat import patch
from .._compat.wrappers import unwrap

_PROGRESS = ("best", "num_bad_epochs", "cooldown_counter", "last_epoch")


class OtherPlateaus:
    """Only the chief steps one, so a successor finds its own only in its first call of `step`. It loads it then."""

    def __init__(self, optimizers: list[Any], carry: list[Any]) -> None:
        self._optimizers, self._carry = optimizers, carry
        self._progress: dict[str, dict[str, Any]] = {}  # by the number of the optimiser, and the mode
        self._received: dict[str, dict[str, Any]] = {}
        step = ReduceLROnPlateau.step

        @functools.wraps(step)
        def call(plateau: ReduceLROnPlateau, *args: Any, **kwargs: Any) -> None:
            if (key := self._key_of(plateau)) is None:
                return step(plateau, *args, **kwargs)
            vars(plateau).update(self._received.pop(key, {}))
            step(plateau, *args, **kwargs)
            self._progress[key] = {name: getattr(plateau, name) for name in _PROGRESS}

        patch(ReduceLROnPlateau, "step", call)

    def _key_of(self, plateau: ReduceLROnPlateau) -> str | None:
        if any(unwrap(each) is plateau for each in self._carry):
            return None
        return next((f"{at} {plateau.mode}" for at, each in enumerate(self._optimizers)
                     if unwrap(plateau.optimizer) is each), None)

    def state_dict(self) -> dict[str, dict[str, Any]]:
        return dict(self._progress)

    def load_state_dict(self, state: dict[str, dict[str, Any]]) -> None:
        self._progress, self._received = dict(state), dict(state)
