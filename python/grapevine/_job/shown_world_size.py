"""Chooses the world size that a script's own code gets from the environment and from libraries.

An unchanged script of the Trainer or of Lightning computes its accumulation, rates and steps from it, so it gets the
job's. But each worker has a rank 0, so a script that only combines it with ranks gets the worker's, as an own loop
does. A script may ask before it joins, so the choice rests on its sources. It is checked when the script joins.
"""
from __future__ import annotations

import ast
import contextlib
import functools
import os
import pathlib
import sys
import warnings
from collections.abc import Callable

from .._compat import at_end_of_job
from .._compat.world_size import intercept_world_size, script_files, variable
from .._types import Unsupported
from .world_size_uses import Uses, find_uses

_SHOWN = "GRAPEVINE_SHOWN_WORLD_SIZE"  # from which a parent process may have computed this one's arguments
_REMEDY = "use grapevine.status().world_size there instead, which counts all workers"


class ShownWorldSize:
    def __init__(self, workers: int, expects_trainer: Callable[[], bool]) -> None:
        """`workers`: the job's world size."""
        self._workers, self._expects_trainer = workers, expects_trainer
        self._inherited = int(os.environ.get(_SHOWN) or 0)
        self._shown: set[int] = set()
        self._has_shown_job = False  # its world size, in place of the worker's
        self._has_framework: bool | None = None  # known once the script joins
        self._trains = False
        self._uses, self._modules = Uses(), 0
        intercept_world_size(self._show, self._shows_group)

    def _update(self) -> None:
        """It takes seconds for hundreds of files, so it runs only if the script asks, and once after it has joined."""
        is_new = self._has_framework is None and self._modules != len(sys.modules)
        if is_new or self._has_framework and not self._modules:
            self._uses, self._modules = _uses_in(tuple(script_files())), len(sys.modules)

    def _gets_group(self, ranks: int) -> bool:
        return ranks > 1 or self._uses.makes_group and variable("WORLD_SIZE") is not None

    def _needs_ranks(self, ranks: int) -> str:
        """The place at which the job's world size would be wrong, if there is one."""
        return self._uses.with_ranks or ("" if self._gets_group(ranks) else self._uses.with_group)

    def _shows_group(self) -> bool:
        """A script that finds no process group takes the world size for 1."""
        self._update()
        return self._uses.asks_group and not self._gets_group(int(variable("WORLD_SIZE") or 1)) and self._show(1) > 1

    def _show(self, ranks: int) -> int:
        self._update()
        uses, has_framework, size = self._uses, self._has_framework, ranks
        if has_framework is None:
            has_framework = not uses.has_own_loop and (self._expects_trainer() or uses.imports_lightning)
        if has_framework and not self._needs_ranks(ranks):
            size, self._has_shown_job = ranks * self._workers, True
            if uses.scales and self._has_framework is None:
                os.environ[_SHOWN] = str(size)
        self._shown.add(size)
        if self._trains:
            self._check_framework()
        return size

    def join(self, has_framework: bool) -> None:
        """Raises if the script has got a wrong number."""
        if self._has_framework is not None:
            return
        if self._modules:
            self._update()
        self._has_framework = self._trains = has_framework
        at_end_of_job(lambda: setattr(self, "_trains", False))
        if has_framework:
            self._check_framework()
        elif self._inherited or self._has_shown_job:
            raise Unsupported("the script was taken for one of the Trainer or of Lightning, and has got the job's "
                              "world size in place of this worker's; import the module that calls grapevine.join() "
                              "before anything reads WORLD_SIZE, and start the script without `-m grapevine`")

    def warn_of_length(self, warn: Callable[[str, str], None]) -> None:
        """After `join`, for a framework."""
        if self._shown and self._uses.length:
            warn("LengthOfPart", f"the script divides its data among this worker's ranks at {self._uses.with_ranks}, "
                 f"so the length at {self._uses.length} is {self._workers} times that under DDP; if it counts steps "
                 "with it, divide it by grapevine.status().world_size")

    def _check_framework(self) -> None:
        uses, shown, ranks = self._uses, self._shown, int(variable("WORLD_SIZE") or 1)
        place, right = self._needs_ranks(ranks), self._workers * ranks
        if place and shown and uses.scales:
            or_torchrun = uses.makes_group and not uses.with_ranks
            raise Unsupported(f"the script needs the number of this worker's ranks at {place}, but computes with the "
                              f"same world size at {uses.scales}; {_REMEDY}"
                              + or_torchrun * ", or start the script with torchrun --standalone")
        if shown and uses.steps:
            raise Unsupported(f"the script divides its data among this worker's ranks at {place}, and has steps from "
                              f"the length of that part at {uses.steps}, which {self._workers} workers share; remove "
                              "that division, which the job makes, and divide the whole length by the world size")
        if place and self._has_shown_job:
            raise Unsupported(f"the script needs the number of this worker's ranks at {place}, but has got the job's "
                              "world size before it imported that file; import it earlier")
        if uses.scales and (wrong := shown - {right}):
            raise Unsupported(f"the script has read a world size of {min(wrong)}, but the job has {right} processes, "
                              f"and it computes with that at {uses.scales}; {_REMEDY}, or start the script with "
                              "`python -m grapevine`, and several ranks with torchrun --standalone")
        if self._inherited not in (0, right):
            raise Unsupported(f"the program that has started this script has read a world size of {self._inherited}, "
                              f"but the job has {right} processes; let it compute with GRAPEVINE_WORLD_SIZE, times the "
                              "ranks that it starts")


@functools.lru_cache(maxsize=1)
def _uses_in(files: tuple[str, ...]) -> Uses:
    sources = {}
    for file in files:
        with contextlib.suppress(OSError, SyntaxError, ValueError), warnings.catch_warnings(action="ignore"):
            if not file.endswith(".so"):
                sources[file] = ast.parse(pathlib.Path(file).read_bytes())
    return find_uses(sources)
