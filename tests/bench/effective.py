"""Effective workers: the number of DDP processes that reach the same loss in as many steps each."""

import math
from collections.abc import Callable


def effective_workers(loss: float, ddp_loss: Callable[[int], float], workers: int) -> float:
    """`ddp_loss` is asked for powers of two up to `workers`. Beyond these, the nearest two are extrapolated."""
    upper = max(2, 2 ** math.ceil(math.log2(workers)))
    while upper > 2 and loss > ddp_loss(upper // 2):
        upper //= 2
    worse, better = ddp_loss(upper // 2), ddp_loss(upper)
    return float(upper / 2 * 2 ** ((worse - loss) / (worse - better)))
