"""Lightning asks each installed package for callbacks when a Trainer is made.

Imports nothing heavy, since most Trainers are in no job.
"""

from __future__ import annotations

from typing import Any

from .._job import can_join


def callbacks() -> list[Any]:
    if not can_join():
        return []
    from ..lightning import GossipCallback

    return [GossipCallback()]
