"""How members take an outer step."""

import math
import numbers
from dataclasses import dataclass


@dataclass(frozen=True)
class Nesterov:
    """For `grapevine.join(..., outer=...)`: Nesterov's momentum over what a member learns between exchanges."""

    lr: float = 0.7
    """1 takes over what was learned as it is, 0.7 takes seven tenths of it."""
    momentum: float = 0.5
    """The share of the earlier steps that is kept."""

    def __post_init__(self) -> None:
        if not isinstance(self.lr, numbers.Real) or not 0 < self.lr < math.inf:
            raise ValueError(f"Nesterov(): lr is {self.lr!r}, and must be a number above 0")
        if not isinstance(self.momentum, numbers.Real) or not 0 <= self.momentum < 1:
            raise ValueError(f"Nesterov(): momentum is {self.momentum!r}, and must be a number from 0 to below 1")
