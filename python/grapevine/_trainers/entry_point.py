"""Lightning asks each installed package for callbacks when a Trainer is made.

Imports nothing heavy, since most Trainers are in no job.
"""

from __future__ import annotations

from typing import Any

import grapevine


def callbacks() -> list[Any]:
    if not grapevine._free():
        return []
    from ..lightning import GossipCallback

    return [GossipCallback()]
