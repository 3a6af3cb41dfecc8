"""Applies --gpus-per-worker to a job, with the checks of `grapevine run` (cli/local/gpus.cc)."""
from __future__ import annotations

import re

from .job import Object, at, entries, section, worker_in
from .terminal import Problem

_NVIDIA, _AMD = "nvidia.com/gpu", "amd.com/gpu"
_SELECTORS = {_NVIDIA: ["CUDA_VISIBLE_DEVICES"],
              _AMD: ["CUDA_VISIBLE_DEVICES", "HIP_VISIBLE_DEVICES", "ROCR_VISIBLE_DEVICES"]}
_LAUNCHERS = {"torchrun": "--nproc-per-node", "torch.distributed.run": "--nproc-per-node",
              "accelerate": "--num-processes", "accelerate-launch": "--num-processes",
              "accelerate.commands.launch": "--num-processes", "trl": "--num-processes"}


def _processes(worker: Object) -> int:
    """The number of processes that the command asks its launcher for; 0 if it has no number."""
    # As one text, since `sh -c` has the launcher in a single argument.
    line = " ".join(str(word) for part in ("command", "args") if isinstance(worker.get(part), list)
                    for word in worker[part])
    words = line.replace("=", " ").replace("_", "-").split()
    option = None  # of the launcher, from its name up to the script's
    for word, following in zip(words, words[1:], strict=False):
        if word == option:
            number = re.match(r"[0-9]{1,9}", following)
            return int(number[0]) if number else 0
        name = word.rpartition("/")[2]
        if name == "trl" and (option or following.startswith("-")):  # the value of an option, such as a folder
            continue
        option = None if name.endswith(".py") else _LAUNCHERS.get(name, option)
    return 0


def set_limit(spec: Object, count: int, template: Object) -> None:
    """Sets the limit of spec.workers, and not that of worker groups. `template` is the PodTemplate's pod spec."""
    worker = worker_in(section(spec, "workers", "template", "spec"))
    inherited = next(iter(entries(template, "containers")), {})
    resource = _AMD if any(at(each, "resources", "limits", _AMD) for each in (inherited, worker)) else _NVIDIA
    variables = [variable.get("name") for each in (inherited, worker) for variable in entries(each, "env")]
    refusal = f"--gpus-per-worker {count}: "
    if spec.get("training") and count > 1:
        raise Problem(f"{refusal}a worker with a built-in model uses one GPU; use more workers instead")
    if selector := next((name for name in _SELECTORS[resource] if name in variables), None):
        raise Problem(f"{refusal}the job's template also selects GPUs, with {selector}; remove one of the two")
    if (processes := _processes(inherited | worker)) > count:
        raise Problem(f"{refusal}the command starts {processes} processes, and each needs a GPU")
    section(worker, "resources", "limits")[resource] = count
    # Kubernetes rejects a request for GPUs that differs from the limit, and a PodTemplate may have one.
    if at(spec, "workers", "templateFrom") or at(worker, "resources", "requests", resource) is not None:
        section(worker, "resources", "requests")[resource] = count
