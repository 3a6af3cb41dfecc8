"""Parameters that the script unfreezes or freezes during training."""
from __future__ import annotations

from typing import Any

from .._optimizers.small_copy import parameters
from .._sidecar.group import Group
from .tensors import Slot


class Unfreezing:
    """What a worker averages is fixed when it starts. So the job saves, and starts its workers again with more.

    A selection of the frozen parameters is a hexadecimal number with a bit for each. The job only passes it on.
    """

    def __init__(self, frozen: list[Slot], trained: list[Slot], optimizers: list[Any], group: Group,
                 of_job: str | None) -> None:
        """`of_job`: its selection; None if all are averaged anyway."""
        self._group, self._selection = group, int(of_job or "0", 16)
        # With several optimisers, a script may freeze the parameters of each for the steps of the others.
        self._at_start = {each.name: (each.full(), each.full().requires_grad)
                          for each in frozen + trained * (len(optimizers) == 1)}
        bits = [(1 << number, each) for number, each in enumerate(frozen) if of_job is not None]
        self.added = [each for bit, each in bits if self._selection & bit]  # to the tensors that workers average
        self.not_averaged = {bit: each for bit, each in bits if not self._selection & bit}
        known = {id(each) for some in map(parameters, optimizers) for each in some}
        self._watched = {bit: each.full() for bit, each in self.not_averaged.items() if id(each.full()) in known}

    def note_step(self) -> None:
        if bits := [bit for bit, each in self._watched.items() if each.requires_grad]:
            for bit in bits:
                del self._watched[bit], self.not_averaged[bit]
            self._selection |= sum(bits)
            self._group.send_at_once({"kind": "unfrozen", "text": f"{self._selection:x}"})

    def state_dict(self) -> dict[str, bool]:
        return {name: not was for name, (each, was) in self._at_start.items() if each.requires_grad != was}

    def load_state_dict(self, state: dict[str, bool]) -> None:
        """A new worker may begin after the step in which its script changes them."""
        for name in self._at_start.keys() & state.keys():
            self._at_start[name][0].requires_grad_(state[name])
