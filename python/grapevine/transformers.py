"""Trains Hugging Face's Trainer in a job: by `python -m grapevine train.py`, or with a `GossipCallback`."""
from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Literal

from transformers import TrainerCallback, TrainerControl, TrainerState, TrainingArguments

from . import _job
from ._compat.transformers import install
from ._trainers.early_weights import first_weights
from ._trainers.transformers import ChiefControl, Training, share_loader
from ._types import Options, Unsupported

__all__ = ["GossipCallback"]


class GossipCallback(TrainerCallback):
    """Trains the Trainer's model together with the job's other workers. Does nothing outside a job.

    `python -m grapevine` adds this callback to every Trainer, so pass it only to set its arguments. The Trainer's steps
    and epochs are those of DDP. One worker, the chief, evaluates, saves and logs. After the last step
    `train` returns on one worker, and the others exit. After Ctrl-C or a time limit, the Trainer saves a checkpoint,
    and `train` raises `KeyboardInterrupt` there.

    `evaluate` is called on that worker. It returns the accuracy or a dict of numbers, which become the job's result. By
    default the result is that of the Trainer's last evaluation, or else of the first `evaluate` after `train`. The
    other arguments are those of `grapevine.join`.
    """

    def __init__(self, evaluate: Callable[[], Any] | None = None, *, every: int | None = None,
                 lr_scale: Literal["auto", "none", "sqrt", "linear"] = "auto", exchange_frozen: bool = False,
                 local_buffers: Sequence[str] = ()) -> None:
        self._evaluate, self._options = evaluate, Options(every, lr_scale, exchange_frozen, local_buffers)
        self.handler: Any = None  # which has the Trainer's list of callbacks

    def on_train_begin(self, args: TrainingArguments, state: TrainerState, control: TrainerControl,
                       **kwargs: Any) -> TrainerControl:
        if _job.can_join():
            if kwargs.get("train_dataloader") is None:
                raise Unsupported("this Trainer has a training loop of its own, which shows no loader to callbacks; "
                                  "change that loop like a hand-written one, with grapevine.join() and steps(), and "
                                  "start the script without `-m grapevine`")
            control = ChiefControl(**vars(control))
            training = Training(self.handler, args, state, control, kwargs, self._options, self._evaluate)
            self.handler.callbacks = [training, *self.handler.callbacks]
        return control


def _joins(handler: Any) -> bool:
    return _job.can_join() and (_job.automatic or any(isinstance(each, GossipCallback) for each in handler.callbacks))


def _put_first(handler: Any) -> None:
    """The other callbacks have to see the job's step, and whether this worker is the chief."""
    if any(isinstance(each, Training) for each in handler.callbacks):
        raise Unsupported("train() was called again after an error, but a worker can join a job only once; if "
                          "auto_find_batch_size did that, set per_device_train_batch_size instead")
    found = (each for each in handler.callbacks if isinstance(each, GossipCallback))
    if (own := next(found, GossipCallback() if _job.automatic else None)) is not None:
        own.handler = handler
        handler.callbacks = [own, *(each for each in handler.callbacks if each is not own)]


if _job.can_join():
    install(_joins, _put_first, share_loader, first_weights)
