"""Seeds the global random generators alike in all workers, before the script can use or seed them."""

import functools
import os
import sys

from .._compat import after_import

_SEED_FUNCTIONS = {"random": "seed", "numpy.random": "seed", "torch": "manual_seed"}


def seed_alike() -> None:
    """The ranks of a worker get different seeds. Other child processes get none, or they would all draw alike."""
    rank = os.environ.get("RANK") or os.environ.get("LOCAL_RANK") or ""
    if os.environ.get("GRAPEVINE_SEEDED") == f"rank {rank}":
        return
    os.environ["GRAPEVINE_SEEDED"] = f"rank {rank}"
    seed = int(os.environ["GRAPEVINE_SEED"]) + int(rank if rank.isdigit() else 0)
    for module in _SEED_FUNCTIONS.keys() - sys.modules.keys():
        after_import(module, functools.partial(_seed, module, seed))


def _seed(module: str, seed: int) -> None:
    getattr(sys.modules[module], _SEED_FUNCTIONS[module])(seed)
