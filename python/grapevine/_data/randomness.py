"""Random numbers that are the same in all workers, for the order of the data, and different ones for all else."""
from __future__ import annotations

import contextlib
import functools
import os
import random
import sys
import zlib
from collections.abc import Callable, Sequence
from typing import Any

import torch

from .._compat import at_end_of_job, changed
from .._compat.files import intercept

RANK_STRIDE = 1_000_003  # more than the epochs, which are added to a seed too
SEEDING = (("torch", "manual_seed"), ("torch.random", "manual_seed"), ("torch.cuda", "manual_seed"),
           ("torch.cuda", "manual_seed_all"), ("random", "seed"), ("numpy.random", "seed"))  # the global generators


class OwnSeeds:
    """With equal seeds, all workers would augment alike, and draw the same batches where they draw their own.

    Every worker has a rank 0, so that also holds for a seed with the rank in it, which the script sets in its loop.
    In a step, such a seed is changed at once. Elsewhere it holds until the next batch, since the script may need the
    same order in all workers, or the same numbers in each validation.
    """

    def __init__(self, is_in_step: Callable[[], bool]) -> None:
        self._is_in_step = is_in_step
        self._offset = 0
        self._seeded: set[str] = set()  # the libraries that the script has seeded since the last batch
        self._is_seeding = False  # one such function may call another

    def begin(self, member: int, generator: torch.Generator | None) -> None:
        """`generator`: with which the script's own loader shuffles. Worker 1 keeps the seeds that follow."""
        own = zlib.crc32(os.environ.get("GRAPEVINE_POD", "").encode())
        self._mix({"torch", "random", "numpy"}, own)
        if generator is not None:
            generator.manual_seed((generator.initial_seed() + own) % 2**63)
        self._offset = zlib.crc32(str(member).encode()) if member > 1 else 0
        undo = contextlib.ExitStack()
        at_end_of_job(undo.close)
        for module, name in SEEDING if self._offset else ():
            intercept(undo, module, name, functools.partial(self._set_seed, module.partition(".")[0]))

    def _set_seed(self, library: str, set_seed: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        seeds = [*args, *kwargs.values()]
        if self._is_seeding or Randomness.depth:
            return set_seed(*args, **kwargs)
        if not (self._is_in_step() and len(seeds) == 1 and hasattr(seeds[0], "__index__")):
            self._seeded.add(library)
            return set_seed(*args, **kwargs)
        with changed(self, _is_seeding=True):
            return set_seed((int(seeds[0]) + self._offset) % (2**32 if library == "numpy" else 2**63))

    def before_batch(self) -> None:
        if self._seeded:
            with changed(self, _is_seeding=True):
                self._mix(self._seeded, self._offset)
            self._seeded = set()

    @staticmethod
    def _mix(libraries: set[str], own: int) -> None:
        """From the generators' states, since the script may have restored those after it has set a seed."""
        if "torch" in libraries:
            torch.manual_seed(int(torch.randint(2**62, (), device="cpu")) + own)
        if "random" in libraries:
            random.seed(random.getrandbits(64) + own)
        if "numpy" in libraries and (numpy := sys.modules.get("numpy")) is not None:
            numpy.random.seed((int(numpy.random.randint(2**31)) + own) % 2**32)


def script_seeds() -> list[int]:
    """For PyTorch, Python and NumPy: a number that is equal in processes that have seeded that library alike."""
    numpy = sys.modules.get("numpy")
    return [torch.initial_seed() % 2**62, hash(random.getstate()[1][:-1]) % 2**62,
            zlib.crc32(numpy.random.get_state()[1].tobytes()) if numpy is not None else 0]


class Randomness:
    """Inside this context, all random numbers come from one seed. Outside it, they are the script's own."""

    depth = 0  # of such contexts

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
        Randomness.depth += 1
        for _, _, set_seed, own in sources:
            set_seed(own)
        self.__exit__()

    def __enter__(self) -> None:
        Randomness.depth += 1
        self._swap()

    def __exit__(self, *_exception: object) -> None:
        Randomness.depth -= 1
        self._swap()

    def _swap(self) -> None:
        states, self._other = self._other, [get_state() for get_state, _ in self._sources]
        for (_, set_state), state in zip(self._sources, states, strict=True):
            set_state(state)
