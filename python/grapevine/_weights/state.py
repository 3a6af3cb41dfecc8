"""The script's state as a safetensors file, for workers that join later and for checkpoints."""
from __future__ import annotations

import copy
import json
import mmap
import warnings
from collections import deque
from collections.abc import Iterator
from typing import Any

import torch
from torch.nn.utils import prune

from .._compat import mapped, shards
from .._compat.torch import own_tensors
from .._optimizers.schedule_free import PROGRESS
from .._sidecar.group import Group
from .._sidecar.protocol import Memory
from .._types import Error
from .encoding import pack_for_header, unpack
from .tensors import TYPES, model_tensors, modules

_NAMED = {name: dtype for dtype, name in TYPES.items()}
_TREE = "script"  # of the metadata
_KERNELS = ("fused", "foreach", "capturable")  # settings of an optimiser that depend on its device


def encode(value: Any) -> Any:
    """The object as JSON for a short message. Tensors are inline, and keys and unknown objects become text."""
    if value is None or isinstance(value, (bool, int, float, str)):
        return value
    if isinstance(value, torch.Tensor) and value.dtype in TYPES and value.layout == torch.strided:
        return {"tensor": value.tolist()}
    if isinstance(value, (list, deque, tuple)):
        return [encode(each) for each in value]
    return {key: encode(each) for key, each in value.items()} if isinstance(value, dict) else str(value)


def decode(value: Any) -> Any:
    """The reverse of `encode`."""
    if not isinstance(value, dict):
        return [decode(each) for each in value] if isinstance(value, list) else value
    if value.keys() == {"tensor"}:
        return torch.tensor(value["tensor"])
    return {key: decode(each) for key, each in value.items()}


def _warn_of_unknown(name: str, value: Any) -> None:
    warnings.warn(f"{name} has type {type(value).__name__}, so it is not copied to workers that join", stacklevel=2)


def write_state(objects: dict[str, Any], plain: dict[str, torch.Tensor], group: Group) -> Memory:
    """`plain` are the model's own tensors, which keep their names: any reader of safetensors finds them.

    The file has full tensors, so that a worker with any number of ranks can read it. Rank 0 decides which ones, and
    each rank writes its parts.
    """
    found = dict(plain)
    tree = {name: pack_for_header(value, name, found, _warn_of_unknown) for name, value in objects.items()}
    # The largest elements first, so that each lies at a multiple of its size.
    tensors = dict(sorted(found.items(), key=lambda named: -named[1].element_size()))
    header: dict[str, Any] = {"__metadata__": {_TREE: json.dumps(tree)}}
    end = 0
    for name, tensor in tensors.items():
        begin, end = end, end + tensor.numel() * tensor.element_size()
        header[name] = {"dtype": TYPES[tensor.dtype], "shape": list(tensor.shape), "data_offsets": [begin, end]}
    text = json.dumps(header).encode()
    text += b" " * (-len(text) % 8)
    memory = group.share(8 + len(text) + end, len(text).to_bytes(8, "little") + text, is_state=True)
    for name, target in _tensors_in(memory.map, *_header(memory.map)):
        if name in tensors and shards.writes(tensors[name], group.ranks.rank):
            mapped.copy(shards.part_of(target, tensors[name]), shards.local(tensors[name]))
    return memory


def _header(data: mmap.mmap) -> tuple[int, dict[str, Any]]:
    """Where the tensors begin, and what is before them."""
    end = 8 + int.from_bytes(data[:8], "little")
    return end, json.loads(data[8:end])


def _tensors_in(data: mmap.mmap, first: int, header: dict[str, Any]) -> Iterator[tuple[str, torch.Tensor]]:
    """The tensors of the file, which share its memory."""
    for name, entry in header.items():
        if name != "__metadata__":
            yield name, mapped.tensor_in(data, first + entry["data_offsets"][0], _NAMED[entry["dtype"]], entry["shape"])


def read_file(data: mmap.mmap) -> tuple[dict[str, str], dict[str, torch.Tensor]]:
    """The metadata and the tensors of a safetensors file. The tensors lie in `data`."""
    first, header = _header(data)
    return header.get("__metadata__", {}), dict(_tensors_in(data, first, header))


def read_state(data: mmap.mmap) -> tuple[dict[str, Any], dict[str, torch.Tensor]]:
    """The objects that `write_state` was given, and all tensors by name, which lie in `data`."""
    try:
        metadata, tensors = read_file(data)
        tree = json.loads(metadata[_TREE])
        return {name: unpack(value, tensors) for name, value in tree.items()}, tensors
    except (LookupError, TypeError, ValueError, RuntimeError, AttributeError, ArithmeticError) as error:
        raise Error(f"the state of another worker or a checkpoint cannot be read: {error!r}") from error


def tensors_of_objects(metadata: dict[str, str]) -> set[str]:
    """The names of those tensors of a file that are not the models'."""
    names: set[str] = set()
    json.loads(metadata[_TREE], object_hook=lambda each: names.update(each[key] for key in ("tensor", "array")
                                                                      if key in each))
    return names


def load_models(models: list[torch.nn.Module], tensors: dict[str, torch.Tensor]) -> None:
    """Overwrites the tensors that the state has."""
    for prefix, module in modules(models):
        _take_changes(module, prefix, tensors)
    for name, own in model_tensors(models):
        if name in tensors and (tensors[name].shape == own.shape or is_registered(own, models)):
            shards.copy_into(own, tensors[name])


def _take_changes(module: torch.nn.Module, prefix: str, tensors: dict[str, torch.Tensor]) -> None:
    """Prunes the parameters that are pruned in the state, and gives buffers the shape that they have.

    Any other mask is removed, unless the state has its zeros: a script may make pruning permanent behind its loop,
    and it runs that code too before the checkpoint of an interrupted job.
    """
    for key in list(own_tensors(module, parameters=True)):
        plain = key.removesuffix("_orig")
        if f"{prefix}{key}_orig" in tensors and f"{prefix}{key}_mask" in tensors:
            prune.identity(module, key)
        elif hasattr(module, f"{plain}_mask") and prefix + key not in tensors and prefix + plain in tensors:
            if tensors[prefix + plain][getattr(module, f"{plain}_mask").cpu() == 0].any():
                prune.remove(module, plain)
            else:
                tensors[prefix + key] = tensors.pop(prefix + plain)
    for key, own in own_tensors(module, parameters=False).items():
        saved = tensors.get(prefix + key)
        if own is not None and saved is not None and own.dtype == saved.dtype and own.shape != saved.shape:
            setattr(module, key, own.new_empty(saved.shape))


def is_registered(tensor: torch.Tensor, models: list[torch.nn.Module]) -> bool:
    """False for a tensor that `state_dict` has made, so that writing to it changes nothing.

    bitsandbytes makes one of a text with numbers in it, whose length may differ between kinds of GPUs.
    """
    address = shards.local(tensor).data_ptr()
    return any(shards.local(each).data_ptr() == address
               for model in models for each in (*model.parameters(), *model.buffers()) if each.layout == torch.strided)


def parameter_types(optimizer: torch.optim.Optimizer) -> list[str]:
    return [TYPES.get(each.dtype, "") for group in optimizer.param_groups for each in group["params"]]


def parameter_names(models: list[torch.nn.Module], optimizer: torch.optim.Optimizer) -> list[str]:
    """Empty for one that is not in the models."""
    names = {id(each): prefix + key for prefix, module in modules(models)
             for key, each in own_tensors(module, parameters=True).items()}
    return [names.get(id(each), "") for group in optimizer.param_groups for each in group["params"]]


def in_own_order(state: dict[str, Any], types: list[str] | None, names: list[str],
                 own_names: list[str]) -> tuple[dict[str, Any], list[str] | None]:
    """An optimiser's state and `parameter_types`, for one that has its parameters in another order, as from a set."""
    if names == own_names or sorted(names) != sorted(own_names) or len(set(names)) < len(names):
        return state, types
    numbers = dict(zip(names, (each for group in state["param_groups"] for each in group["params"]), strict=True))
    ordered = (numbers[each] for each in own_names)
    groups = [{**group, "params": [next(ordered) for _ in group["params"]]} for group in state["param_groups"]]
    by_name = dict(zip(names, types or (), strict=False))
    return {**state, "param_groups": groups}, types and [by_name[each] for each in own_names]


def load_optimizer(optimizer: torch.optim.Optimizer, state: dict[str, Any], types: list[str] | None = None,
                   has_masters: bool = False) -> None:
    """Copies each tensor once, and only the part that this rank needs.

    Tensors that the optimiser has are overwritten: a CUDA graph may refer to them, and GPU memory may be full.
    `types`: the `parameter_types` of the optimiser that had this state, if they are known.
    `has_masters`: its float32 tensors stay float32, even if they come from a float32 model.
    """
    numbers = (number for group in state["param_groups"] for number in group["params"])
    tensors = (each for group in optimizer.param_groups for each in group["params"])
    parameters = dict(zip(numbers, tensors, strict=False))

    def own_tensor(parameter: torch.Tensor, name: str, value: torch.Tensor) -> torch.Tensor:
        own = optimizer.state.get(parameter, {}).get(name)
        if not isinstance(own, torch.Tensor) or value.is_sparse or (own.shape, own.dtype) != (value.shape, value.dtype):
            return shards.copy_for(parameter, value)
        shards.copy_into(own, value)
        return own

    def own_state(number: Any, kept: Any) -> Any:
        if number not in parameters or not isinstance(kept, dict):
            return copy.deepcopy(kept)
        return {name: own_tensor(parameters[number], name, value) if isinstance(value, torch.Tensor)
                else copy.deepcopy(value) for name, value in kept.items()}

    loaded = {name: {number: own_state(number, kept) for number, kept in value.items()} if name == "state"
              else copy.deepcopy(value) for name, value in state.items()}
    groups = list(zip(optimizer.param_groups, loaded["param_groups"], strict=False))
    for own, group in groups:
        group.update(settings_for(own, group))
    optimizer.load_state_dict(loaded)
    for (number, parameter), saved_type in zip(parameters.items(), types or parameter_types(optimizer), strict=False):
        cast_type = None if has_masters and saved_type == "F32" else saved_type
        _uncast(optimizer.state.get(parameter), loaded["state"].get(number), parameter.dtype, cast_type)
    for now, (_, group) in zip(optimizer.param_groups, groups, strict=True):  # which has cloned a rate's tensor
        now.update({name: value for name, value in group.items() if isinstance(value, torch.Tensor)})


def _uncast(own: Any, loaded: Any, dtype: torch.dtype, saved_type: str | None) -> Any:
    """Undoes the cast of a parameter's state to its `dtype`, which `load_state_dict` makes.

    Tensors that had the type of the saved parameter stay cast, since workers may train in different types.
    """
    if isinstance(own, torch.Tensor) and isinstance(loaded, torch.Tensor):
        was_cast = own.dtype == dtype != loaded.dtype and own.shape == loaded.shape
        return loaded.to(own.device) if was_cast and TYPES.get(loaded.dtype) != saved_type else own
    if isinstance(own, dict) and isinstance(loaded, dict):
        own.update({key: _uncast(own[key], loaded[key], dtype, saved_type) for key in own if key in loaded})
    elif type(own) in (list, tuple) and type(loaded) is type(own) and len(own) == len(loaded):
        return type(own)(_uncast(mine, other, dtype, saved_type) for mine, other in zip(own, loaded, strict=True))
    return own


def settings_of(group: dict[str, Any]) -> dict[str, Any]:
    """Of a parameter group; without lists and large tensors, which describe the parameters or are state."""
    values = {name: each.item() if isinstance(each, torch.Tensor) and each.numel() == 1 else each
              for name, each in group.items() if name not in PROGRESS}
    return {name: copy.copy(each) for name, each in values.items()
            if isinstance(each, (type(None), int, float, str)) or name == "betas"}


def settings_for(own: dict[str, Any], other: dict[str, Any]) -> dict[str, Any]:
    """The settings of another worker's parameter group, in the form that this worker's device needs.

    This group keeps its choice of kernels. A number that it has in a tensor is written there, and one that it has as a
    float stays a float.
    """
    settings = {}
    for name, value in other.items():
        mine = own.get(name)
        if name in _KERNELS and name in own:
            value = mine
        elif isinstance(mine, torch.Tensor) and mine.numel() == 1 and value is not None:
            value = mine.fill_(float(value))
        elif isinstance(mine, float) and isinstance(value, torch.Tensor):
            value = float(value)
        settings[name] = value
    return settings
