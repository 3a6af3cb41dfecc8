"""Warns if a worker sees other GPUs than `grapevine run` or `grapevine join` has assigned to it."""

import os
from collections.abc import Callable

import torch


def check_assigned_gpus(warn: Callable[[str, str], None]) -> None:
    """A script may choose among its GPUs, or use none."""
    name = "HIP_VISIBLE_DEVICES" if torch.version.hip else "CUDA_VISIBLE_DEVICES"
    assigned, visible = _ids("GRAPEVINE_ASSIGNED_GPUS"), _ids(name)
    if assigned and not visible <= assigned:
        warn("GpusReplaced", f"the script or its launcher has set {name}={os.environ[name]} in place of the GPUs "
             "assigned to a worker, so workers may share these while others are idle; remove that, or pass "
             "`--gpu_ids all` to accelerate, and select GPUs with this variable when you start grapevine")


def _ids(variable: str) -> set[str]:
    return {each.strip() for each in os.environ.get(variable, "").split(",")} - {"", "-1"}
