"""Trains a PyTorch model on several workers that average their weights by gossip. A script needs five lines:

    import grapevine
    train_loader = grapevine.loader(train_set, batch_size=128, shuffle=True)
    grapevine.join(model, optimizer, scheduler)
    for epoch in grapevine.epochs(30): ...
    grapevine.finish(accuracy)

`grapevine run --workers 4 -- python train.py` starts it as a job of four workers, and a TrainingJob runs it in pods.
Outside a job it trains as it did before. Under torchrun all ranks together are one worker, and each makes these calls.
"""
from __future__ import annotations

import importlib
import operator
import os
import sys
import types
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, Literal

from . import _job
from ._job import current as _here
from ._types import Error, Options, Refused, Status, Unsupported

if TYPE_CHECKING:  # `import grapevine` is fast, and works without PyTorch
    import torch
    from torch.utils.data import DataLoader

__all__ = ["Error", "Refused", "Status", "Unsupported", "due", "epochs", "finish", "join", "leave", "load_checkpoint",
           "loader", "log", "share", "status", "stepped", "steps", "turn"]
__version__ = "0.7.0"

# A script may have pickled objects of earlier releases into its own checkpoints. Those files name these modules.
sys.modules.update({f"{__name__}.{old}": sys.modules[__name__] for old in ("_errors", "_status")})
sys.modules[f"{__name__}._nesterov"] = types.ModuleType(f"{__name__}._nesterov")
vars(sys.modules[f"{__name__}._nesterov"]).update(Nesterov=types.SimpleNamespace)  # as in Lightning's hyperparameters

_job.prepare_script()


def __getattr__(name: str) -> Any:
    """The modules of the callbacks need no import of their own."""
    if name in ("lightning", "transformers"):
        return importlib.import_module(f".{name}", __name__)
    raise AttributeError(f"module 'grapevine' has no attribute {name!r}")


def _add_callback_to_trainers() -> None:
    """Makes Hugging Face's Trainer join the job, if there is one. That library is slow to import, so this does not."""
    def install() -> None:
        from . import transformers  # noqa: F401

    if _job.can_join() and not _job.automatic:
        from ._compat import after_import

        _job.automatic = True
        after_import("transformers.trainer", install)


def _list(one_or_more: Any) -> list[Any]:
    return list(one_or_more) if isinstance(one_or_more, (list, tuple)) else [one_or_more]


def _integer(name: str, value: Any, least: int | None = None) -> int:
    try:
        number = operator.index(value)
    except TypeError:
        raise TypeError(f"{name} must be an integer, got {value!r}") from None
    if least is not None and number < least:
        raise ValueError(f"{name} must be at least {least}, got {number}")
    return number


def join(model: torch.nn.Module | Sequence[torch.nn.Module],
         optimizer: torch.optim.Optimizer | Sequence[torch.optim.Optimizer], *carry: Any,
         every: int | None = None, lr_scale: Literal["auto", "none", "sqrt", "linear"] = "auto",
         exchange_frozen: bool = False, local_buffers: Sequence[str] = ()) -> None:
    """Registers the model and the optimizer with the job. Call it once, before the training loop. It does not wait.

    Outside a job it only checks its arguments.

    Args:
        model: The model to average with other workers, or a list of models.
        optimizer: Its optimizer, or a list of all optimizers.
        carry: Other objects with `state_dict` and `load_state_dict`, such as a scheduler. Workers that join later and
            checkpoints get their state.
        every: Optimizer steps between two exchanges. By default as few as possible, while exchanges take about 15 %
            of the time. The job's spec can override it with a value above 1.
        lr_scale: The factor of the learning rate for n workers: 1 for "none", √n for "sqrt", n for "linear". "auto"
            gives the step and the weight decay of DDP. For optimizers such as Adam it is from 1, if the gradients of
            all batches agree, to √n, if they are mostly noise. For those such as SGD it is √(n / world size), but at
            most 1. The job's spec can override it.
        exchange_frozen: Whether to average frozen parameters too. Set it if you change them while they are frozen, or
            to avoid a restart when you unfreeze them. The job's spec can override it.
        local_buffers: Buffers of which each worker keeps its own, instead of following the chief's: their names in
            `state_dict`, in which `*` matches any text. The job's spec can add others.
    """
    from ._compat.wrappers import unwrap

    _job.check_world_size(has_framework=False)
    models, optimizers, others = ([unwrap(each) for each in some] for some in (_list(model), _list(optimizer), carry))
    _here().join(models, optimizers, others, Options(every, lr_scale, exchange_frozen, local_buffers))


def loader(dataset: Any, batch_size: int = 1, **options: Any) -> DataLoader[Any]:
    """Returns a DataLoader that divides the training set among the workers, so each sample counts once an epoch.

    `dataset` must be map-style, and `batch_size` is that of one rank. `options` are those of DataLoader, except
    `sampler` and `batch_sampler`. Each rank of each worker gets different batches, as with a DistributedSampler, and
    the loader has the length that it has with that. Outside a job, one process gets all samples.

    On Linux its processes are forked, so they share the dataset's memory and do not run the script again. To prevent
    that, pass `multiprocessing_context`, or set the start method "spawn" first.
    """
    import multiprocessing

    method = multiprocessing.get_start_method(allow_none=True) or multiprocessing.get_all_start_methods()[0]
    if options.get("num_workers") and options.get("multiprocessing_context") is None and method == "forkserver":
        options["multiprocessing_context"] = "fork"
    return _here().loader(dataset, batch_size, **options)


def share(batches: Iterable[Any], length: int | None = None, *, own_shards: bool = False) -> Iterable[Any]:
    """Like `loader`, for your own DataLoader or any other iterable of batches. Returns the iterable to loop over.

    A worker has `length` batches in an epoch, by default `len(batches)` divided by the job's world size. A map-style
    dataset, list, tuple, range, tensor or array is divided by index. Of an iterable dataset or any other iterable, each
    worker reads all batches and skips those of the others. With `own_shards` it reads only a part of the dataset's
    shards instead, or its own copy of another iterable. That is faster, but samples may be repeated or left out. The
    job's spec can override it. Outside a job, only `length` has an effect.

    Under torchrun, pass this rank's batches, as from a DistributedSampler. One batch of each rank then counts as one.
    """
    return _here().share(batches, length, own_shards)


def epochs(count: int, start: int = 0, max_steps: int | None = None, accumulate: int = 1) -> Iterator[int]:
    """Yields the numbers of the job's `count` epochs. Outside a job it is `range(start, count)`.

    It first waits for the job's weights, and raises `Refused` if this script does not match the job. A worker that
    joins late starts at the current epoch. While workers are uneven, a slow one may skip a number, and a fast one may
    repeat one; but see `turn`.

    Args:
        count: The number of epochs.
        start: For a script that resumes from a checkpoint of its own. Only that of the job's first worker counts.
        max_steps: Ends the loader and the loop when `status().step` has reached it, also outside a job.
        accumulate: The batches in one optimizer step, for `max_steps`, `due` and `status().step`.
    """
    return _here().epochs(count, _integer("epochs(): start", start, 0),
                          None if max_steps is None else _integer("epochs(): max_steps", max_steps, 1),
                          _integer("epochs(): accumulate", accumulate, 1))


def steps(count: int, start: int = 0, accumulate: int = 1) -> Iterator[int]:
    """For a loop that counts optimizer steps instead of epochs. Outside a job it is `range(start, count)`.

    Even workers get each number once, as the processes of DDP do. Otherwise a worker gets the job's step, so a slow one
    skips numbers and a fast one repeats them. The loop draws random batches, or takes them from an iterator of the
    `loader` or `share`. A job whose workers all read the same batches is refused.

    Args:
        count: The number of steps.
        start: For a script that resumes from a checkpoint of its own. Only that of the job's first worker counts.
        accumulate: The batches that each step takes from the `loader` or `share`.
    """
    return _here().steps(_integer("steps(): count", count), _integer("steps(): start", start, 0),
                         _integer("steps(): accumulate", accumulate, 1))


def due(every: int) -> bool:
    """Replaces `step % every == 0` in a loop over `steps` or `epochs`, and is the same outside a job.

    In a job it is true only on the chief, if the job has passed a multiple of `every` since the chief's previous step.
    It is the same on all ranks and throughout a step. If the chief is lost, another worker takes over.
    """
    return _here().due(_integer("due(): every", every, 1))


def stepped() -> None:
    """Reports an optimizer step that was made without calling `optimizer.step()`, as by replaying a CUDA graph.

    Call it after each such step, outside the graph; otherwise no weights are exchanged. Outside a job it only counts
    the step in a loop over `epochs`.
    """
    _here().stepped()


def turn() -> bool:
    """Returns True on the chief once in each epoch, and always outside a job: `if grapevine.turn(): validate()`.

    The chief's loop then skips no epoch, and a new chief repeats those whose turn a lost one had not finished. If the
    job has no batch for it in an epoch, the loader yields an extra one, whose step has a learning rate of 0. After the
    last batch of the job, `turn` returns once the model has the final average. While the chief is in the turn of an
    epoch that ended more than one epoch ago, the other workers wait.
    """
    return _here().turn()


def log(**numbers: Any) -> None:
    """Adds numbers, or tensors of one element, to the job's curves. Outside a job it does nothing.

    Each is averaged over the workers that log it at `status().step`, and is kept for TensorBoard and the web UI. `loss`
    is also shown in the terminal and the metrics. It does not wait for a GPU. Of a worker's ranks, only rank 0 counts.
    """
    _here().log(numbers)


def status() -> Status:
    """Returns the state of this worker and its job. Outside a job, `alone` is True and `members` is 1."""
    _job.check_knows_job()
    return _here().status()


def leave() -> None:
    """Leaves the job, so that other workers get this one's batches. Outside a job it does nothing.

    The script should exit afterwards. SIGTERM does both, unless the script has its own handler.
    """
    _here().leave()


def finish(evaluate: Callable[[], Any] | None = None) -> None:
    """Ends training. Returns on one worker, whose model has the final average of all models; the others exit.

    So the code after it, such as saving the model, runs once. Under torchrun it runs on all ranks of that worker.
    Weights that the script has loaded on leaving its loop, such as its best ones, stay in place of the average.
    After Ctrl-C or a time limit, it raises `KeyboardInterrupt` on that worker once the job has saved the average.
    Outside a job it calls `evaluate` and prints the result.

    Args:
        evaluate: Called without arguments on that worker. It returns the accuracy, or a dict of numbers, which become
            the job's result. An accuracy above 1 and up to 100 is taken as a percentage and divided by 100.
            `eval_loss` and `eval_accuracy` stand in for `loss` and `accuracy`. Other values than finite numbers are
            left out.
    """
    if evaluate is not None and not callable(evaluate):
        raise TypeError(f"finish(): evaluate must be a function, got {evaluate!r}")
    _here().finish(evaluate)


def load_checkpoint(model: torch.nn.Module | Sequence[torch.nn.Module], path: str | os.PathLike[str]) -> None:
    """Loads the weights and buffers of a job's checkpoint, also frozen ones that are in a second file. It needs no job.

    Raises `Error` if that second file is missing, or if the tensors are not exactly those of the model, which may then
    be partly loaded. A checkpoint has no sparse buffers, and no entries of `state_dict` that are not tensors.

    Args:
        model: The model, or the list of models, as in `join`. It may be compiled or wrapped in DistributedDataParallel.
        path: A file `UID/SAMPLES.safetensors` that a script's job has written, or the folder `UID` for its newest one.
    """
    import pathlib

    from ._compat.wrappers import unwrap
    from ._weights.checkpoint import load

    load([unwrap(each) for each in _list(model)], pathlib.Path(path))
