"""Trains a PyTorch script's model by gossip: five changed lines, and several processes train it together.

    train_loader = grapevine.loader(train_set, batch_size=128, shuffle=True)
    grapevine.join(model, optimizer, scheduler)
    for epoch in grapevine.epochs(30):
        ...
    grapevine.finish(accuracy)

`grapevine run --workers 4 -- python train.py` starts the script four times, and a TrainingJob runs it in pods. Without
either, it trains as it did before. Under torchrun all ranks together are one member, and each makes these calls.
"""

from __future__ import annotations

import sys

TYPE_CHECKING = False  # that of typing, whose import takes longer than all else here
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence
    from typing import Any, Literal

    import torch
    from torch.utils.data import DataLoader

    from ._job.worker import Worker
    from ._standalone import Standalone
    from ._types import Error, Nesterov, Refused, Status, Unsupported

__all__ = ["Error", "Nesterov", "Refused", "Status", "Unsupported", "advance", "epochs", "finish", "join", "leave",
           "loader", "log", "share", "status", "stepped", "turn"]

_not_shown: set[str] = set()  # names that log() has warned of

# Objects that version 0.3 has pickled name these modules.
sys.modules.update({f"{__name__}.{old}": sys.modules[__name__] for old in ("_errors", "_nesterov", "_status")})


def __getattr__(name: str) -> Any:
    """Imports on demand, so that `import grapevine` is fast and needs no other package."""
    import importlib

    if name in ("lightning", "transformers"):
        return importlib.import_module(f".{name}", __name__)
    if name in __all__:
        return getattr(importlib.import_module("._types", __name__), name)
    raise AttributeError(f"module 'grapevine' has no attribute {name!r}")


def _here() -> Standalone | Worker:
    from ._job import current

    return current()


def _list(one_or_more: Any) -> list[Any]:
    return list(one_or_more) if isinstance(one_or_more, (list, tuple)) else [one_or_more]


def join(model: torch.nn.Module | Sequence[torch.nn.Module],
         optimizer: torch.optim.Optimizer | Sequence[torch.optim.Optimizer], *carry: Any,
         every: int | None = None, lr_scale: Literal["none", "sqrt", "linear"] = "sqrt",
         exchange_frozen: bool = False, outer: Nesterov | None = None) -> None:
    """Makes this process a member of its job, which averages `model` with other members from now on.

    Returns at once; the first epoch waits for the job's weights. `carry` are other objects with `state_dict` and
    `load_state_dict`, such as a scheduler, that a process which joins later must get too. `every` is the number of
    optimiser steps from one exchange of weights to the next; by default exchanges are as frequent as 15 % of the time
    allows. `lr_scale` is how the learning rate grows with the number of members, since each of them makes so many times
    fewer steps than one process would. The job can override both. Frozen parameters are copied to processes that join,
    but not averaged. Set `exchange_frozen` if they will be trained later.

    `outer` is for rare exchanges: `outer=grapevine.Nesterov()` takes what each member has learned in
    `every` steps, by default 50, further with momentum, and then makes one exchange.
    """
    from ._compat.wrappers import unwrap
    from ._types import Options

    models, optimizers, others = ([unwrap(each) for each in some] for some in (_list(model), _list(optimizer), carry))
    _here().join(models, optimizers, others, Options(every, lr_scale, exchange_frozen, outer))


def loader(dataset: Any, batch_size: int = 1, **options: Any) -> DataLoader[Any]:
    """A `torch.utils.data.DataLoader` whose batches are shared out: each sample counts once in an epoch of the job.

    Takes the options of a DataLoader except `sampler` and `batch_sampler`. Its length is that of all members together.
    Under torchrun each rank gets batches of its own, as from a DistributedSampler.
    """
    return _here().loader(dataset, batch_size, **options)


def share(batches: Iterable[Any], length: int | None = None) -> Iterable[Any]:
    """Shares out batches of your own: those of a DataLoader with a sampler or a stream, or of any iterable.

    An epoch ends when all members together have drawn `length` batches, by default `len(batches)`. Each batch of a
    DataLoader with an index comes once in it. Members train on different batches of a stream, of which some may come
    twice or not at all: each reads shards of its own if the data set has `num_shards`, as Hugging Face's do, and else
    all of it. From any other iterable each member draws by itself.

    Under torchrun, pass the batches of this rank, such as those of a DataLoader with a DistributedSampler. A batch of
    each rank then counts as one.
    """
    return _here().share(batches, length)


def epochs(count: int) -> Iterator[int]:
    """The epochs of the job, starting with the current one: a process that joins late does not start at 0."""
    return _here().epochs(count)


def advance(scheduler: torch.optim.lr_scheduler.LRScheduler) -> None:
    """Steps a schedule that counts batches: by those of all members.

    `scheduler.step()` does the same in the loop over the batches. After that loop it steps a schedule by epoch.
    """
    _here().advance(scheduler)


def stepped() -> None:
    """Reports an optimiser step that was made without a call of `optimizer.step()`, as by replaying a CUDA graph.

    Call it after each such step, outside of the graph. Weights are exchanged only after steps that Grapevine knows of.
    """
    _here().stepped()


def turn() -> bool:
    """True on only one member in each epoch: `if grapevine.turn(): validate()`."""
    return _here().turn()


def log(**numbers: Any) -> None:
    """Shows the `loss` in the job's metrics and on its screen. A tensor is read once a second, not each time.

    Other numbers are not shown while a job trains: return them from `evaluate`, see `finish`.
    """
    if others := numbers.keys() - {"loss"} - _not_shown:
        import warnings

        _not_shown.update(others)
        warnings.warn(f"log(): while a job trains it shows only the loss, not {', '.join(sorted(others))}; its result "
                      "has every number that evaluate() returns to finish()", stacklevel=2)
    if "loss" in numbers:
        _here().log(numbers["loss"])


def status() -> Status:
    """Where this process stands in its job."""
    return _here().status()


def leave() -> None:
    """Leaves the job: other members get its batches. The script should then end. SIGTERM does both automatically."""
    _here().leave()


def finish(evaluate: Callable[[], Any] | None = None) -> None:
    """Ends training. Returns on one member, with the job's final weights in its model; the others exit.

    `evaluate` is called there: it returns the accuracy or a dict of numbers, which become the job's result. So whatever
    the script does afterwards, such as saving the model, happens only once. Under torchrun it returns on all ranks of
    that member, and each calls `evaluate`.
    """
    if evaluate is not None and not callable(evaluate):
        raise TypeError("finish(): pass the function, as in finish(accuracy), and not what it returns")
    _here().finish(evaluate)
