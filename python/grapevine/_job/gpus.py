"""Checks that a worker can use the GPUs that it was given, and names those that it trains on."""
from __future__ import annotations

import contextlib
import ctypes
import itertools
import os
import pathlib
import re
from collections.abc import Callable

import torch

from .._types import Unsupported

_OLDEST_DRIVERS = {12: 525, 13: 580}  # by CUDA's major version
_DEVICE_FILE = pathlib.Path("/dev/nvidiactl")  # a container has it only with a GPU
_DRIVER_FILE = pathlib.Path("/sys/module/nvidia/version")  # WSL has none


def _gpus_in(variable: str) -> set[str]:
    """As CUDA does, it ignores the entries from the first invalid one on, such as -1 or Slurm's NoDevFiles."""
    entries = (each.strip() for each in os.environ.get(variable, "").split(","))
    return set(itertools.takewhile(re.compile(r"\d|GPU-|MIG-").match, entries))


def _selecting_variable() -> str:
    return "HIP_VISIBLE_DEVICES" if torch.version.hip else "CUDA_VISIBLE_DEVICES"


def check_assigned_gpus(warn: Callable[[str, str], None]) -> None:
    """Those of `grapevine run` or `grapevine join`. A script may choose among them, or use none."""
    name = _selecting_variable()
    assigned, visible = _gpus_in("GRAPEVINE_ASSIGNED_GPUS"), _gpus_in(name)
    if assigned and not visible <= assigned:
        warn("GpusReplaced", f"the script or its launcher has set {name}={os.environ[name]} in place of the GPUs "
             "assigned to a worker, so workers may share these while others are idle; remove that, or pass "
             "`--gpu_ids all` to accelerate, and select GPUs with this variable when you start grapevine")


def check_gpu_is_usable() -> None:
    """A script that asks `torch.cuda.is_available()` would otherwise train on the CPU, while the job holds its GPU."""
    name = _selecting_variable()
    is_hidden = name in os.environ and not _gpus_in(name)
    if _is_given_a_gpu() and not is_hidden and not torch.accelerator.is_available():
        raise Unsupported(f"the worker cannot use its GPU: {why_unusable()}; to train on the CPU, set {name}=-1")


def _is_given_a_gpu() -> bool:
    """One that nobody has requested counts only if PyTorch is built for its vendor's GPUs."""
    request = os.environ.get("GRAPEVINE_GPU")
    if request and (request != "a claim" or _DEVICE_FILE.exists()):  # a claim may be for any device
        return True
    is_built_for_it = torch.version.hip if "HIP_VISIBLE_DEVICES" in os.environ else torch.version.cuda
    has_one = _gpus_in("GRAPEVINE_ASSIGNED_GPUS") or _gpus_in("CUDA_VISIBLE_DEVICES") and _DEVICE_FILE.exists()
    return bool(has_one and is_built_for_it)


def why_unusable() -> str:
    pytorch = f"PyTorch {torch.__version__}"
    if not torch.version.cuda:
        return f"{pytorch} finds none" if torch.version.hip else f"{pytorch} is built for CPUs only"
    needed, found = int(torch.version.cuda.partition(".")[0]), _cuda_of_driver()
    oldest = (f"NVIDIA driver {_OLDEST_DRIVERS[needed]} (CUDA {needed}.0)" if needed in _OLDEST_DRIVERS
              else f"an NVIDIA driver for CUDA {needed}.0")
    if not found:
        return f"{pytorch} needs {oldest} or newer, but finds no driver"
    cuda = f"(CUDA {found // 1000}.{found % 1000 // 10})"
    number = _DRIVER_FILE.read_text().strip() if _DRIVER_FILE.exists() else ""
    if found // 1000 < needed:
        return f"{pytorch} needs {oldest} or newer, got {number or 'an older one'} {cuda}"
    return f"{pytorch} finds none, although the driver is new enough {cuda}"


def _cuda_of_driver() -> int:
    """As CUDA counts: 12080 is 12.8. 0 without a driver."""
    version = ctypes.c_int()
    with contextlib.suppress(OSError):
        ctypes.CDLL("libcuda.so.1").cuDriverGetVersion(ctypes.byref(version))
    return version.value


def device_name(models: list[torch.nn.Module], ranks: int) -> str:
    """Such as "2 x NVIDIA H100, 80 GiB", where each rank counts. Empty for the CPU."""
    devices = list(dict.fromkeys(each.device for model in models for each in model.parameters() if not each.is_cpu))
    if not devices:
        return ""
    name = devices[0].type
    if name == "cuda":
        gpu = torch.cuda.get_device_properties(devices[0])
        name = f"{gpu.name}, {gpu.total_memory / 2**30:.0f} GiB"
    return f"{ranks * len(devices)} x {name}" if ranks * len(devices) > 1 else name
