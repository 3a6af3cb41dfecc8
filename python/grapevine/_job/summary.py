"""The lines that tell the user, at the start, what a job does with the script."""
from __future__ import annotations

import math

from .._compat.torch import own_tensors
from .._data.batches import Batches
from .._optimizers.measures import rate_of
from .._weights.replica import Replica
from .._weights.tensors import following_buffers, modules, some_of

_FACTORS = {"auto": "a factor for DDP's rate", "sqrt": "the square root of the number of workers",
            "linear": "the number of workers"}


def _counted(count: int, noun: str) -> str:
    return f"{count:,} {noun}{'' if count == 1 else 'es' if noun == 'batch' else 's'}"


def _averaged(replica: Replica) -> str:
    slots = [each for each in replica.sync.buffer.slots if each.is_averaged]
    weights = sum(each.full().numel() for each in slots if each.trained)
    buffers = [each.name for each in slots if not each.trained]
    return f"averaged: {_counted(weights, 'weight')}" + (f", and the buffers {some_of(buffers)}" if buffers else "")


def _local(replica: Replica) -> str:
    averaged = {id(each.full()) for each in replica.sync.buffer.slots}
    frozen = sum(each.numel() for model in replica.models for each in model.parameters() if id(each) not in averaged)
    following = dict(following_buffers(replica.models, replica.buffers))
    buffers = [prefix + key for prefix, module in modules(replica.models)
               for key, each in own_tensors(module, parameters=False).items()
               if each is not None and id(each) not in averaged and each.is_floating_point()
               and prefix + key not in following]
    return "not averaged: the optimizer's state" + "".join([
        f"; {_counted(frozen, 'frozen weight')}" * bool(frozen), f"; the buffers {some_of(buffers)}" * bool(buffers),
        f"; the buffers {some_of(list(following))}, which follow the chief's" * bool(following)])


def _steps(steps: int, world: int) -> str:
    if world == 1:
        return f"steps: {steps:,}, divided among all workers (script.worldSize=1)"
    return f"steps: each of {world} workers makes {steps:,}, as a process of DDP does (script.worldSize={world})"


def _data(batches: Batches) -> str:
    plan, stream = batches.plan, batches.stream
    if stream is not None and stream.parts:
        return f"data: each worker reads one of {stream.parts} parts of the stream's shards at a time"
    if stream is not None:
        return "data: all workers read the whole stream, and each of its batches goes to one of them"
    if plan.dataset:
        return f"data: in each epoch, each of the {_counted(plan.dataset, 'sample')} goes to one worker"
    if batches.order is not None or batches.sequence is not None:
        return "data: in each epoch, each of the loader's batches goes to one worker"
    return "data: not divided; each worker draws its own batches, with other seeds for the global random generators"


def _rate(replica: Replica, workers: int) -> str:
    groups = [group for each in replica.optimizers for group in each.param_groups]
    own = (rate_of({"lr": group.get("initial_lr", group.get("lr"))}) for group in groups)
    if not (rates := list(dict.fromkeys(f"{rate:.3g}" for rate in own if rate is not None))):
        return "learning rate: chosen by the optimizer, without a factor"
    scales = replica.scales
    if scales.lr_scale not in _FACTORS:
        return f"learning rate: {some_of(rates)}, without a factor"
    ranges = (dict.fromkeys(f"{scales.factor(each, workers, share):.3g}" for share in (1, 0))
              for each in replica.optimizers)
    factors = " and ".join(dict.fromkeys(map(" to ".join, ranges)))
    return (f"learning rate: {some_of(rates)}, times {_FACTORS[scales.lr_scale]} "
            f"({factors} with {_counted(workers, 'worker')})"
            + ", after a ramp" * (scales.ramp < math.inf))


def _exchanges(replica: Replica, job_every: int | None) -> list[str]:
    """Which value counts, if the script and the job have different ones."""
    own = replica.options.every
    if not own or not job_every or job_every == own:
        return []
    every = job_every if job_every > 1 else math.ceil(own)
    return [f"exchanges: every {_counted(every, 'step')}; the script has every={own:g} and the job "
            f"exchange.everySteps={job_every}, which counts if it is above 1"]


def summary(replica: Replica, batches: Batches, steps: int, workers: int, job_every: int | None) -> list[str]:
    return [_steps(steps, batches.world), _averaged(replica), _local(replica), _data(batches), _rate(replica, workers),
            *_exchanges(replica, job_every)]
