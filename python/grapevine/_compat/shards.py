"""The DTensors of FSDP2 and tensor parallelism, of which each rank has a part. Other tensors are on every rank."""
from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import torch

from .._types import Unsupported
from . import mapped
from .torch import TORCH

_NAMES = ("distributed.tensor:DTensor._local_tensor", "distributed.tensor:DTensor._spec",
          "distributed.tensor._utils:compute_local_shape_and_global_offset")


def check(models: list[torch.nn.Module]) -> None:
    """Only for sharded models: importing DTensor takes a second."""
    if any(type(each).__name__ == "DTensor" for model in models for each in model.parameters()):
        TORCH.check(_NAMES)
    kinds = {kind for model in models for each in model.modules() for kind in type(each).mro()}
    for kind in (each for each in kinds if each.__name__ == "FSDPModule"):  # its module differs between versions
        TORCH.check([f"{kind.__module__.removeprefix('torch.')}:FSDPModule._get_fsdp_state"])
    states = {kind for each in fsdp_modules(models) for kind in type(each._get_fsdp_state()).mro()}
    for module in (each.__module__.removeprefix("torch.") for each in states if each.__name__ == "FSDPState"):
        TORCH.check([f"{module}:FSDPState._state_ctx", f"{module}:FSDPStateContext.post_optim_event"])


def is_sharded(tensor: torch.Tensor) -> bool:
    return hasattr(tensor, "_local_tensor")


def local(tensor: torch.Tensor) -> torch.Tensor:
    """This rank's part, in the same memory."""
    part: torch.Tensor = getattr(tensor, "_local_tensor", tensor)
    return part.data


def is_plain(tensor: torch.Tensor) -> bool:
    """Whether the values of this rank's part are simply the bytes of its memory."""
    part = local(tensor)
    return type(part) is torch.Tensor and part.layout == torch.strided and not part.is_meta


def part_of(full: torch.Tensor, like: Any) -> torch.Tensor:
    """The view of a full tensor that this rank has of `like`."""
    if not is_sharded(like):
        return full
    from torch.distributed.tensor._utils import compute_local_shape_and_global_offset

    if any(each.is_partial() for each in like.placements):
        raise Unsupported("a DTensor of the model or its optimizer is a partial sum, which workers cannot exchange")
    shape = local(like).shape
    if not shape.numel():
        return full.new_empty(shape)
    _, offset = compute_local_shape_and_global_offset(like.shape, like.device_mesh, like.placements)
    return full[tuple(slice(first, first + size) for first, size in zip(offset, shape, strict=True))]


def writes(tensor: Any, rank: int) -> bool:
    """Whether this rank is the first of those that have the same part."""
    if not is_sharded(tensor):
        return rank == 0
    places = zip(tensor.placements, tensor.device_mesh.get_coordinate(), strict=True)
    return all(place == 0 for placement, place in places if placement.is_replicate())


def as_part(part: torch.Tensor, like: Any) -> torch.Tensor:
    """A tensor that is sharded as `like` is, and of which this rank has `part`."""
    if not is_sharded(like):
        return part
    return _distributed(part, like.device_mesh, like.placements, shape=like.shape, stride=like.stride())


def _distributed(part: torch.Tensor, *layout: Any, **options: Any) -> torch.Tensor:
    """As DTensor.from_local, which would move a part that FSDP has offloaded to the CPU onto the mesh's GPU."""
    from torch.distributed.tensor import DTensor

    described = DTensor.from_local(torch.empty_like(part, device="meta"), *layout, **options)
    return DTensor(part, described._spec, requires_grad=False)


def copy_for(parameter: Any, full: torch.Tensor) -> torch.Tensor:
    """A copy of an optimiser's tensor for this parameter: on its device, and only the part that it needs."""
    if not full.dim():  # a count of steps, which the optimiser places itself
        return full.clone()
    if full.shape == parameter.shape:
        return as_part(mapped.copy_to(parameter.device, part_of(full, parameter)), parameter)
    copy = mapped.copy_to(parameter.device, full)
    return _distributed(copy, parameter.device_mesh) if is_sharded(parameter) else copy


def copy_into(own: torch.Tensor, full: torch.Tensor) -> None:
    """Overwrites this rank's part of `own`."""
    mapped.copy(local(own), part_of(full, own))


def fsdp_modules(models: Iterable[torch.nn.Module]) -> list[Any]:
    return [module for model in models for module in model.modules() if hasattr(module, "_get_fsdp_state")]


def reshard(modules: Iterable[Any]) -> None:
    """After a forward pass FSDP may hold full copies in place of the parameters. Needs no other rank."""
    for module in modules:
        module.reshard()


def delay_all_gather(modules: Iterable[Any], stream: torch.cuda.Stream) -> None:
    """After a change of the shards in this stream. With `set_post_optim_event`, FSDP would wait for the step only."""
    for context in {module._get_fsdp_state()._state_ctx for module in modules}:
        if context.post_optim_event is not None:
            stream.wait_event(context.post_optim_event)
            context.post_optim_event = stream.record_event()


def check_data_parallel(models: list[torch.nn.Module]) -> None:
    """For a loader that gives each rank a different batch."""
    reshard(modules := fsdp_modules(models))
    of_fsdp = {id(each) for module in modules for each in module.parameters()}
    sharded: list[Any] = [each for model in models for each in model.parameters() if is_sharded(each)]
    if any(id(each) not in of_fsdp or not each.placements[-1].is_shard()
           or sum(not placement.is_replicate() for placement in each.placements) > 1 for each in sharded):
        raise Unsupported("loader() gives each rank a different batch, but tensor parallelism needs the same one on "
                          "all ranks; build a DataLoader and pass it to grapevine.share()")


def check_supported(models: list[torch.nn.Module], optimizers: list[Any]) -> None:
    if not optimizers:
        raise Unsupported("a job needs an optimizer; in place of an update by hand, use torch.optim.SGD, or pass an "
                          "unused one and call grapevine.stepped() after each update")
    names = [type(each).__name__ for each in [*models, *optimizers]]
    if "FullyShardedDataParallel" in names or any(hasattr(each, "_fsdp_flattened") or hasattr(each, "_is_flat_param")
                                                  for model in models for each in model.parameters()):
        raise fsdp1()
    for name in names:
        if name.startswith(("DeepSpeed", "ZeroRedundancy")):
            raise Unsupported(f"{name} shards in a way that workers cannot exchange; use FSDP2, "
                              "torch.distributed.fsdp.fully_shard")


def fsdp1() -> Unsupported:
    return Unsupported("FullyShardedDataParallel (FSDP1) flattens the parameters, so workers cannot exchange them; use "
                       "FSDP2, which is torch.distributed.fsdp.fully_shard, fsdp_version 2 for Hugging Face's Trainer, "
                       "and ModelParallelStrategy for Lightning")
