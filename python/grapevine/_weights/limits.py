"""Keeps other workers' changes within the limits to which the script clamps its weights after each step."""
from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import Any

import torch

from .._compat import shards
from .tensors import Slot

_LOWER, _UPPER = 1, -1
_Key = tuple[str, int]  # a tensor's name, and the side
_Limits = dict[_Key, float]


def _extreme(values: torch.Tensor, side: int) -> torch.Tensor:
    return values.min() if side == _LOWER else values.max()


def _is_clamp(old: torch.Tensor, new: torch.Tensor, side: int) -> bool:
    old = old.to(new.device)
    return new.equal(old.clamp(new.min(), new.max())) and bool(side * _extreme(old, side) < side * _extreme(new, side))


class Limits:
    """A step and an exchange that both approach a limit can pass it together.

    The script's own clamp corrects that after a step, but not after the worker has joined or has waited for a batch.
    A limit counts once the script has clamped to the same value twice. Sharded tensors have none.
    """

    def __init__(self) -> None:
        self._slots: dict[str, Slot] = {}
        self._seen: _Limits = {}  # at the last look that found a clamp
        self._known: _Limits = {}
        self._extremes: dict[_Key, torch.Tensor] = {}  # at the end of the last iteration
        self._loaded: _Limits = {}  # of a donor or a checkpoint, until the end of the next iteration

    def begin(self, trained: list[Slot]) -> None:
        """They have the job's weights."""
        self._slots = {each.name: each for each in trained
                       if shards.is_plain(full := each.full()) and not shards.is_sharded(full) and full.numel()}
        self._clamp({key: limit for key, limit in self._loaded.items() if key[0] in self._slots})

    def note_look(self, slot: Slot, changed: tuple[torch.Tensor, torch.Tensor] | None) -> bool:
        """`changed`: samples from before and after the script's change, if any. Returns whether a limit is new."""
        is_new = False
        for side in (_LOWER, _UPPER) if slot.name in self._slots else ():
            key = slot.name, side
            if changed is not None and _is_clamp(*changed, side):
                limit = _extreme(slot.tensor(), side)
                self._known.pop(key, None)
                if self._seen.get(key) == float(limit) and _extreme(changed[1], side).equal(limit.float()):
                    self._known[key] = float(limit)
                is_new |= key not in self._seen
                self._seen[key] = float(limit)
            elif key in self._known and not self._holds(key, self._measure(key)):
                del self._known[key], self._seen[key]
        return is_new

    def end_iteration(self) -> None:
        """A state may be written within the next step, before its clamp. It does not wait for a GPU."""
        self._loaded = {}
        if self._known:
            self._extremes = {key: self._measure(key) for key in self._known}

    @contextlib.contextmanager
    def around_add(self) -> Iterator[None]:
        """Of other workers' changes, outside of a step. With a limit, it waits for a GPU."""
        holding = {key: limit for key, limit in self._known.items() if self._holds(key, self._measure(key))}
        yield
        self._clamp(holding)

    def _measure(self, key: _Key) -> torch.Tensor:
        return _extreme(self._slots[key[0]].tensor(), key[1])

    def _holds(self, key: _Key, extreme: torch.Tensor) -> bool:
        return key in self._known and key[1] * float(extreme) >= key[1] * self._known[key]

    def _clamp(self, limits: _Limits) -> None:
        for (name, side), limit in limits.items():
            part = self._slots[name].tensor()
            part.clamp_(min=limit) if side == _LOWER else part.clamp_(max=limit)

    def state_dict(self) -> dict[str, Any]:
        """Only limits that the script has kept until now, here or in the worker whose state was just loaded."""
        kept = {key: self._known[key] for key, each in self._extremes.items() if self._holds(key, each)}
        return {"known": [[*key, limit] for key, limit in (kept | self._loaded).items()]}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        self._loaded = {(name, side): limit for name, side, limit in state["known"]}
