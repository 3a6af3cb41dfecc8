"""Lightning asks each installed package for callbacks. This imports nothing heavy, as most Trainers are in no job."""

from typing import Any

from .._job import can_join


def callbacks() -> list[Any]:
    if not can_join():
        return []
    from ..lightning import GossipCallback

    return [GossipCallback()]
