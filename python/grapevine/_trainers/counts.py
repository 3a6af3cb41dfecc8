"""Makes totals that a worker keeps of its own steps, such as tokens, count the steps of all workers."""

from typing import Any

from .._compat.transformers import Counters


class Counts:
    """Each step of another worker counts as much as this worker's steps do on average."""

    def __init__(self, counters: Counters, step: int, per_epoch: int) -> None:
        """`step`: up to which the counters are complete now."""
        self._counters, self._step, self._per_epoch = counters, float(step), per_epoch
        self._totals = counters.read()  # at `_step`
        self._own = [0.0] * len(self._totals)  # the part that this worker has counted itself
        self._own_steps = 0

    def note_step(self) -> None:
        """The counters have grown by a step of this worker."""
        now = self._counters.read()
        self._own = [own + new - old for own, new, old in zip(self._own, now, self._totals, strict=True)]
        self._totals, self._step, self._own_steps = now, self._step + 1, self._own_steps + 1

    def move_to(self, step: int) -> None:
        """Sets the counters to those of the job at this step."""
        sums, steps = (self._own, self._own_steps) if self._own_steps else (self._totals, self._step)
        if steps:
            self._add([each * (step - self._step) / steps for each in sums], step)

    def state_dict(self) -> dict[str, Any]:
        return {"epochs": self._step / self._per_epoch, "totals": self._totals}  # other sizes count other steps

    def load_state_dict(self, state: dict[str, Any]) -> None:
        self._add([new - old for new, old in zip(state["totals"], self._totals, strict=True)],
                  state["epochs"] * self._per_epoch)

    def _add(self, amounts: list[float], step: float) -> None:
        before = self._counters.read()  # which includes a step that is under way
        self._counters.add(amounts)
        self._totals = [total + new - old
                        for total, new, old in zip(self._totals, self._counters.read(), before, strict=True)]
        self._step = step
