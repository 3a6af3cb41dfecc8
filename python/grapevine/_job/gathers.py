"""Refuses a loss that depends on the samples of all ranks, such as a contrastive one: a worker has only its own."""
from __future__ import annotations

import contextlib
import functools
import sys
import traceback
from collections.abc import Callable
from typing import Any, NoReturn

import torch

from .._compat import at_end_of_job, changed, patch
from .._compat.torch import has_process_group
from .._sidecar.activity import Activity, Place
from .._types import Unsupported

# Each with the place of this rank's tensor among its arguments. Not all versions of PyTorch have all of them.
_GATHERS = (("torch.distributed", "all_gather", 1), ("torch.distributed", "all_gather_into_tensor", 1),
            ("torch.distributed", "all_gather_single", 1),
            ("torch.distributed.functional_collectives", "all_gather_single", 0))
_OWN = ("tensor", "input_tensor", "input", "self")  # its names


def _refuse(*_: Any, **__: Any) -> NoReturn:
    raise Unsupported("the script calls all_gather between its forward and backward pass, but that covers only the "
                      "ranks of one worker, so a contrastive loss has fewer negatives than under DDP; use one worker "
                      "with all ranks, or accept that with --set script.gatherWithinWorker=true")


def _is_for_rewards() -> bool:
    """TRL compares the rewards of one prompt's completions, which the job gives to the same worker."""
    return any(frame.f_globals.get("__name__", "").startswith("trl.") for frame, _ in traceback.walk_stack(None))


class Gathers:
    """It counts a gather of floats with a row for each sample, if a backward pass follows in the same iteration.

    That leaves out a loss or a count that is gathered for a log, and the flat weights of FSDP.
    """

    def __init__(self, activity: Activity) -> None:
        self._activity = activity
        self._refusal = contextlib.ExitStack()

    def watch(self) -> None:
        """Until the job ends."""
        at_end_of_job(self.end_iteration)
        for module, name, at in _GATHERS if has_process_group() else ():
            if hasattr(owner := sys.modules.get(module), name):
                patch(owner, name, self._watched(getattr(owner, name), at))

    def _watched(self, gather: Callable[..., Any], at: int) -> Callable[..., Any]:
        @functools.wraps(gather)
        def call(*args: Any, **kwargs: Any) -> Any:
            own = args[at] if len(args) > at else next(kwargs[each] for each in _OWN if each in kwargs)
            if (not torch.compiler.is_compiling() and self._activity.place is Place.STEP and own.dim() > 1
                    and own.is_floating_point() and not _is_for_rewards()):
                self._refusal.enter_context(changed(torch.autograd, backward=_refuse))
            return gather(*args, **kwargs)

        return call

    def end_iteration(self) -> None:
        self._refusal.close()
