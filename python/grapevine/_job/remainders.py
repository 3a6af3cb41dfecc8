"""Warnings for a loop over steps that tests `step % k` or reads `data[step]`, although its numbers have gaps."""

import math
from collections.abc import Callable
from dataclasses import dataclass

import torch

from .loop_checks import check_counters
from .source import data_by_step, remainder_tests

_IRREGULAR_STEPS = 16  # of an optimiser, whose numbers do not have one remainder by chance
_REMEDY = ("test a counter of the worker's own iterations for what each worker does, such as an optimizer step or an "
           "update of a target network, and grapevine.due(k) for what one does, such as saving")


@dataclass
class _Steps:
    """Of one optimiser."""

    number: int  # that the loop had yielded for the last one
    iterations: int  # of this worker, by then
    divisor: int = 0  # the greatest common one of the differences between those numbers
    interval: int = 0  # iterations between the last two
    irregular: int = 0  # steps whose interval differed from the one before


class RemainderCheck:
    """Reads the source of the loop. A test in another function shows only if it decides about an optimiser's step."""

    def __init__(self, warn: Callable[[str, str], None]) -> None:
        self._warn = warn
        self._steps: dict[int, _Steps] = {}  # by the optimiser's id()
        self._places: str | None = None  # of such tests in the loop; None before the first gap

    def note_gap(self) -> None:
        """The script's `for` statement is about to get a number that does not follow the last one."""
        if self._places is None:
            self._places = remainder_tests()
            if self._places:
                self._warn("StepsByRemainder", f"the script tests step % k at {self._places}, but each worker's "
                           f"numbers have gaps, so it misses some of those steps; {_REMEDY}")
            check_counters(self._warn)
            if places := data_by_step():
                self._warn("DataByStep", f"the script chooses data by the step at {places}, but several workers get "
                           "some numbers and none gets others; draw the batch at random inside the loop, or loop over "
                           "grapevine.share(range(count)) inside grapevine.epochs(1)")

    def note_step(self, optimizer: torch.optim.Optimizer, number: int, iterations: int) -> None:
        steps = self._steps.setdefault(id(optimizer), _Steps(number, iterations))
        if iterations == steps.iterations:  # the first step, or a further one in an iteration
            return
        steps.divisor = math.gcd(steps.divisor, number - steps.number)
        steps.irregular += (interval := iterations - steps.iterations) != steps.interval
        steps.number, steps.iterations, steps.interval = number, iterations, interval
        if steps.divisor > 1 and steps.irregular >= _IRREGULAR_STEPS and not self._places:
            self._warn("StepsByRemainder", "the script chooses the iterations with an optimizer step by a test such as "
                       "step % k == 0, but each worker's numbers have gaps, so they come at irregular intervals; "
                       f"{_REMEDY}")
