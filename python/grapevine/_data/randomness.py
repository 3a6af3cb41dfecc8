"""Random numbers that are the same in all workers, for the order of the data, and different ones for all else."""
from __future__ import annotations

import os
import random
import sys
import zlib
from collections.abc import Sequence
from typing import Any

import torch

RANK_STRIDE = 1_000_003  # more than the epochs, which are added to a seed too


def seed_for_this_worker(generator: torch.Generator | None) -> None:
    """With equal seeds, all workers would augment alike, and draw the same batches where they draw their own."""
    own = zlib.crc32(os.environ.get("GRAPEVINE_POD", "").encode())
    torch.manual_seed((torch.initial_seed() + own) % 2**63)
    random.seed(random.getrandbits(64) + own)
    if (numpy := sys.modules.get("numpy")) is not None:
        numpy.random.seed((int(numpy.random.randint(2**31)) + own) % 2**32)
    if generator is not None:
        generator.manual_seed((generator.initial_seed() + own) % 2**63)


def script_seeds() -> list[int]:
    """For PyTorch, Python and NumPy: a number that is equal in processes that have seeded that library alike."""
    numpy = sys.modules.get("numpy")
    return [torch.initial_seed() % 2**62, hash(random.getstate()[1][:-1]) % 2**62,
            zlib.crc32(numpy.random.get_state()[1].tobytes()) if numpy is not None else 0]


class Randomness:
    """Inside this context, all random numbers come from one seed. Outside it, they are the script's own."""

    def __init__(self, seed: int, generators: Sequence[torch.Generator], offsets: Sequence[int] = (0, 0, 0)) -> None:
        """`offsets`: of this rank's seeds, in the order of `script_seeds`."""
        of_torch, of_python, of_numpy = ((seed + each * RANK_STRIDE) % 2**62 for each in offsets)
        sources: list[tuple[Any, Any, Any, int]] = [(each.get_state, each.set_state, each.manual_seed, of_torch)
                                                    for each in (torch.default_generator, *generators)]
        sources.append((random.getstate, random.setstate, random.seed, of_python))
        if (numpy := sys.modules.get("numpy")) is not None:
            sources.append((numpy.random.get_state, numpy.random.set_state, numpy.random.seed, of_numpy % 2**32))
        self._sources = [each[:2] for each in sources]
        self._other = [get_state() for get_state, _ in self._sources]
        for _, _, set_seed, own in sources:
            set_seed(own)
        self._swap()

    def _swap(self, *_exception: object) -> None:
        states, self._other = self._other, [get_state() for get_state, _ in self._sources]
        for (_, set_state), state in zip(self._sources, states, strict=True):
            set_state(state)

    __enter__ = __exit__ = _swap
