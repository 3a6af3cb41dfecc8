"""Loads the model of a job's checkpoint, without the sidecar. worker/checkpoint/checkpoint.h describes the files."""
from __future__ import annotations

import contextlib
import ctypes
import json
import mmap
import os
import pathlib
import re
import zlib
from collections.abc import Container, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor

import torch

from .._compat import shards
from .._compat.torch import own_tensors, plain_name
from .._types import Error, Unsupported
from .state import is_registered, load_models, read_file, tensors_of_objects
from .tensors import can_average, model_tensors, modules, some_of

_FORMATS = [f"grapevine checkpoint {number}" for number in (2, 3, 4)]
_CHECKSUMS = "__checksums__"  # see worker/checkpoint/checksums.h
_MAX_HEADER_BYTES = 16 << 20


def _read(path: pathlib.Path, data: mmap.mmap | None = None) -> tuple[dict[str, str], dict[str, torch.Tensor]]:
    """The metadata, and the tensors of the models. `data`: the file's content, if it has been read."""
    try:
        if data is None:
            with open(path, "rb") as file:
                data = mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_COPY)
        metadata, tensors = read_file(data)
        table = tensors.pop(_CHECKSUMS, None)
        rows = {} if table is None else dict(zip(sorted(tensors), table.tolist()[1:], strict=True))
        others = tensors_of_objects(metadata) if "script" in metadata else set()
    except (KeyError, TypeError, ValueError, RuntimeError) as error:
        raise Error(f"{path} is damaged or not a checkpoint: {type(error).__name__}: {error}") from error
    tensors = {name: each for name, each in tensors.items() if name not in others}
    checked = [name for name in tensors if name in rows]
    with ThreadPoolExecutor() as pool:
        for name, found in zip(checked, pool.map(_checksum, (tensors[name] for name in checked)), strict=True):
            if found != bytes(rows[name]):
                raise Error(f"{path} is damaged: the tensor {name} does not match its checksum")
    return metadata, tensors


def _checksum(tensor: torch.Tensor) -> bytes:
    memory = (ctypes.c_char * (tensor.numel() * tensor.element_size())).from_address(tensor.data_ptr())
    return zlib.crc32(memory).to_bytes(4, "little")


def _read_frozen(checkpoint: pathlib.Path, name: str) -> dict[str, torch.Tensor]:
    if not re.fullmatch("[0-9a-f]{16}", name):
        raise Error(f"{checkpoint}: the name of its frozen tensors is malformed")
    paths = [each.parent / "frozen" / f"{name}.safetensors" for each in (checkpoint, checkpoint.resolve())]
    for path in paths:
        if path.exists():
            return _read(path)[1]
    raise Error(f"{checkpoint} needs its frozen tensors in {paths[0]}; copy that file from the job's folder, or let "
                "the job write whole files with --set checkpoint.selfContained=true")


def _rank(file: pathlib.Path) -> tuple[int, bool, pathlib.Path]:
    """The samples, or -1 for a file that is no checkpoint of the folder's job; and whether the job has named it."""
    name = re.fullmatch(r"(\d{15})\.safetensors(\.[0-9a-f]{16}\.safetensors)?", file.name)
    samples = in_name = int(name[1]) if name else -1  # a damaged file counts by its name, and so causes an error
    with contextlib.suppress(OSError, KeyError, TypeError, ValueError), open(file, "rb") as stream:
        length = min(int.from_bytes(stream.read(8), "little"), _MAX_HEADER_BYTES)
        metadata = json.loads(stream.read(length))["__metadata__"]
        is_foreign = re.fullmatch("[-0-9a-f]{36}", file.parent.name) and metadata["jobUid"] != file.parent.name
        samples = -1 if is_foreign else int(json.loads(metadata["progress"])["samples"])
    return samples, samples == in_name, file


def _newest_in(folder: pathlib.Path) -> pathlib.Path:
    """The one from which a job resumes."""
    if not (ranks := [rank for rank in map(_rank, folder.glob("*.safetensors")) if rank[0] >= 0]):
        raise Error(f"{folder} has no checkpoint; give a run's folder, checkpoints/UID, or a file in it")
    return max(ranks)[2]


def read(path: pathlib.Path, data: mmap.mmap | None = None) -> dict[str, torch.Tensor]:
    """The tensors of the models. `data`: the file as the sidecar has read it, with its frozen tensors."""
    if path.is_dir():
        path = _newest_in(path)
    metadata, tensors = _read(path, data)
    if (found := metadata.get("format")) not in _FORMATS:
        raise Error(f"{path} must be a script's checkpoint of this or an earlier release, got the format {found!r}")
    if "script" not in metadata:
        raise Error(f"{path} must be a script's checkpoint, but it is that of a built-in model")
    if "frozen" in metadata and data is None:
        tensors |= _read_frozen(path, metadata["frozen"])
    return tensors


def first_of_job() -> str | None:
    """The path of `--from`."""
    if (path := os.environ.get("GRAPEVINE_FROM")) and not os.path.exists(path):
        raise Unsupported(f"this node does not find the checkpoint of --from; it must be at {path}")
    return path


def newest_of_job() -> dict[str, torch.Tensor]:
    """Like `read`, in a job. Empty unless it has a checkpoint that this node can read."""
    with contextlib.suppress(KeyError, OSError):
        files = pathlib.Path(os.environ["GRAPEVINE_JOB_FOLDER"]).glob("*.safetensors")
        for _, _, file in sorted((rank for rank in map(_rank, files) if rank[0] >= 0), reverse=True):
            with contextlib.suppress(OSError, Error):  # the job also goes back to an earlier one then
                return read(file)
    return {}


def _has_values(tensor: torch.Tensor) -> bool:
    return not (torch.nn.parameter.is_lazy(tensor) or tensor.is_meta)


def with_values(models: list[torch.nn.Module]) -> Iterator[tuple[str, torch.Tensor]]:
    return ((name, each) for name, each in model_tensors(models) if _has_values(each))


@torch.no_grad()
def load_matching(models: list[torch.nn.Module], tensors: Mapping[str, torch.Tensor]) -> None:
    """Only the tensors that the models have with the same shape. The script may still be building them."""
    for name, own in with_values(models):
        if name in tensors and tensors[name].shape == own.shape:
            shards.copy_into(own, tensors[name])


def load_before_loop(models: list[torch.nn.Module], tensors: Mapping[str, torch.Tensor]) -> None:
    """Like `load_matching`. Only finite buffers have a place in `slots`, so the others wait for the job's state."""
    kept = {prefix + key for prefix, module in modules(models) for key, own in own_tensors(module, False).items()
            if own is not None and prefix + key in tensors and _has_values(own) and can_average(own)
            and not (shards.local(own).isfinite().all() and tensors[prefix + key].isfinite().all())}
    load_matching(models, {name: each for name, each in tensors.items() if name not in kept})


def load(models: list[torch.nn.Module], path: pathlib.Path, data: mmap.mmap | None = None,
         keep: Container[str] = ()) -> dict[str, torch.Tensor]:
    """Returns the tensors that it has loaded. `keep`: the names of those that stay, and that the file may lack."""
    tensors = {name: each for name, each in read(path, data).items() if name not in keep}
    shards.reshard(shards.fsdp_modules(models))
    try:
        for number, model in enumerate(models):
            _load_derived(model, f"{number}." if len(models) > 1 else "", tensors)
        load_models(models, tensors)  # before the comparison, since it prunes the models and resizes their buffers
    except RuntimeError:
        _check_fit(models, tensors, path, keep)
        raise
    _check_fit(models, tensors, path, keep)
    return tensors


def _load_derived(model: torch.nn.Module, prefix: str, tensors: dict[str, torch.Tensor]) -> None:
    """Those entries that `state_dict` makes anew, such as a module's extra state.

    From this call of `load_state_dict`, a running job also learns that the script is about to load other weights.
    """
    state = model.state_dict()
    for name, own in state.items():
        if (key := prefix + plain_name(name)) in tensors and not is_registered(own, [model]):
            state[name] = tensors[key].clone()
    model.load_state_dict(state, strict=False)


def _check_fit(models: list[torch.nn.Module], tensors: dict[str, torch.Tensor], path: pathlib.Path,
               keep: Container[str]) -> None:
    own = {name: each for name, each in model_tensors(models) if name not in keep}
    problems = {"the file lacks": [name for name in own if name not in tensors],
                "the model lacks": [name for name in tensors if name not in own],
                "the shapes differ for": [name for name, each in own.items()
                                          if tensors.get(name, each).shape != each.shape
                                          and is_registered(each, models)],
                "the meta device cannot hold": [name for name, each in own.items() if each.is_meta]}
    if found := [f"{problem} {some_of(names)}" for problem, names in problems.items() if names]:
        raise Error(f"{path} does not fit the model: {'; '.join(found)}")
