"""Finds a script that loads other weights and then leaves its loop, such as those of its best epoch."""
from __future__ import annotations

import torch

from .._compat import shards
from .frozen import checksum
from .tensors import Slot


def digest_of(slots: list[Slot]) -> list[int]:
    """Of this rank's parts. Waits for a GPU."""
    return [checksum(part) for each in slots if shards.is_plain(part := each.tensor())]


class Loads:
    def __init__(self, trained: list[Slot], built: dict[str, list[int]]) -> None:
        """Before they get the job's values. `built`: their digests by name, if a checkpoint has replaced those."""
        self._slots, self._trained = trained, {id(each.full()) for each in trained}
        self._initial = digest_of(trained), [digest for each in trained for digest in built.get(each.name, ())]
        self._before: list[int] | None = None  # the first load; a script may restore them after an evaluation

    def are_in_model(self) -> bool:
        return self._before is not None and self._before != digest_of(self._slots)

    def are_initial(self) -> bool:
        return bool(now := digest_of(self._slots)) and now in self._initial

    def forget(self) -> None:
        """The script's loop goes on."""
        self._before = None

    def before_load(self, module: torch.nn.Module) -> None:
        if self._before is None and not self._trained.isdisjoint(map(id, module.parameters())):
            self._before = digest_of(self._slots)
