"""Builds the TrainingJob that a command line describes."""
from __future__ import annotations

import argparse
import hashlib
import json
import os
import pathlib
import re
import secrets
from collections.abc import Iterable
from typing import Any

from . import overrides, start, yaml_text
from .terminal import Problem

Object = dict[str, Any]  # a Kubernetes object, or a part of one

API_VERSION = "grapevine.dev/v1alpha1"
WORKING_FOLDER = "/grapevine/work"
START = "start.py"  # in the folder's Secret
_PACKED_FOLDER = "/grapevine/packed"
_MAX_STEM = 40
_QUEUE_LABEL = "kueue.x-k8s.io/queue-name"


def at(value: Any, *path: str) -> Any:
    """The field at this path; None if there is none."""
    for key in path:
        value = value.get(key) if isinstance(value, dict) else None
    return value


def section(parent: Object, *path: str) -> Object:
    """The mapping at this path, which is added if it is missing."""
    for key in path:
        if parent.get(key) is None:
            parent[key] = {}
        if not isinstance(parent[key], dict):
            raise Problem(f"the job's field {key} must be a mapping, got {json.dumps(parent[key])}")
        parent = parent[key]
    return parent


def entries(parent: Object, key: str) -> list[Object]:
    """The list of mappings in this field; empty if there is none."""
    found = parent.get(key) or []
    if not isinstance(found, list) or not all(isinstance(each, dict) for each in found):
        raise Problem(f"the job's field {key} must be a list of mappings, got {json.dumps(found)}")
    return found


def suffix(content: bytes | None = None) -> str:
    """The end of a generated name, as in Kubernetes. It is random, or depends only on `content`."""
    letters = "bcdfghjklmnpqrstvwxz2456789"
    chance = secrets.token_bytes(5) if content is None else hashlib.sha256(content).digest()[:5]
    return "".join(letters[each % len(letters)] for each in chance)


def _name_of(command: list[str]) -> str:
    """The first Python file, or else the last part of the module after -m, or else the program."""
    if script := next((word for word in command if word.endswith(".py")), None):
        return pathlib.PurePath(script).stem
    program = pathlib.PurePath(command[0]).stem
    if "-m" not in command[:-1] or not (program in ("-m", "torchrun", "accelerate") or program.startswith("python")):
        return program
    module, *rest = command[command.index("-m") + 1:]
    return _name_of(rest) if module == "grapevine" and rest else module.rpartition(".")[2]


def stem(options: argparse.Namespace) -> str:
    """The start of a generated name. For a command, it is the name that `grapevine run` gives its job."""
    text = pathlib.PurePath(options.file).stem if options.file else _name_of(options.command)
    return re.sub(rb"[^a-z0-9]", b"-", os.fsencode(text).lower())[:_MAX_STEM].decode().strip("-") or "job"


def script_of(command: list[str]) -> str | None:
    """The Python file that the command runs, if it names one before the script's own options."""
    for before, word in zip(["", *command], command, strict=False):
        if before == "-c" or before == "-m" and word != "grapevine":
            return None
        if re.fullmatch(r"[^-].*\.py", word):
            return word
    return None


def _read(file: str) -> Object:
    try:
        documents = yaml_text.read(pathlib.Path(file).read_bytes(), file)
    except OSError as error:
        raise Problem(f"{file}: {error.strerror}") from None
    objects = [each for document in documents
               for each in (entries(document, "items") if at(document, "kind") == "List" else [document])]
    jobs = [each for each in objects if at(each, "kind") == "TrainingJob"]
    if len(jobs) != 1:
        raise Problem(f"{file} must contain exactly one TrainingJob, got {len(jobs)}")
    # The other metadata in the output of `kubectl get -o yaml` belongs to the earlier job.
    metadata = {key: value for key, value in section(jobs[0], "metadata").items()
                if key in ("name", "namespace", "labels", "annotations")}
    if metadata.get("annotations"):
        section(metadata, "annotations").pop("grapevine.dev/stop-requested", None)
    return {"apiVersion": jobs[0].get("apiVersion"), "kind": "TrainingJob", "metadata": metadata,
            "spec": section(jobs[0], "spec")}


def _set_workers(workers: Object, replicas: int) -> None:
    workers["replicas"] = replicas
    for bound, widen in (("minReplicas", min), ("maxReplicas", max)):
        if isinstance(workers.get(bound), int):
            workers[bound] = widen(workers[bound], replicas)


def _groups(spec: Object) -> dict[str, Object]:
    """spec.workers and each worker group, by their paths."""
    groups = {f"spec.workerGroups[{index}]": group for index, group in enumerate(entries(spec, "workerGroups"))}
    return {"spec.workers": spec.get("workers") or {}, **groups}


def _pods(spec: Object) -> list[Object]:
    """The pod specs of spec.workers and of each worker group."""
    return [section(group, "template", "spec") for group in (section(spec, "workers"), *entries(spec, "workerGroups"))]


def worker_in(pod: Object) -> Object:
    """The first container of a pod spec, which is added if it is missing."""
    pod["containers"] = entries(pod, "containers") or [{"name": "worker"}]
    return entries(pod, "containers")[0]


def _check_strings(path: str, holder: Any) -> None:
    """An API server accepts any pod template in a job, but would reject each pod with other types in these fields."""
    values = {f"metadata.{field}.{key}": value for field in ("labels", "annotations")
              if isinstance(found := at(holder, "metadata", field), dict) for key, value in found.items()}
    containers = entries(holder["spec"], "containers") if at(holder, "spec", "containers") else []
    for index, container in enumerate(containers):
        for field in ("command", "args", "env"):
            for number, each in enumerate(found if isinstance(found := container.get(field), list) else ()):
                values[f"spec.containers[{index}].{field}[{number}]"] = at(each, "value") if field == "env" else each
    for field, value in values.items():
        if not isinstance(value, str | None):
            raise Problem(f"{path}{field} must be a string, got {json.dumps(value)} (put the value in YAML's quotes)")


def _with_decimals(value: Any) -> Any:
    """The TrainingJob's schema has fractional numbers as strings, except in pod templates."""
    if isinstance(value, dict):
        return {key: each if key == "template" else _with_decimals(each) for key, each in value.items()}
    if isinstance(value, list):
        return [_with_decimals(each) for each in value]
    return repr(value) if isinstance(value, float) else value


def _put(parent: Object, key: str, *added: Object) -> None:
    """Adds entries to a list, replacing those with the same names."""
    by_name = {each["name"]: each for each in added}
    parent[key] = [*(each for each in entries(parent, key) if each.get("name") not in by_name), *by_name.values()]


def _literal(text: str) -> str:
    return text.replace("$", "$$")  # Kubernetes would expand $(NAME), and halve $$


def describe(options: argparse.Namespace) -> Object:
    """Returns the job without what `run_in_folder` and `set_variables` add. It may have no name yet."""
    job = _read(options.file) if options.file else {
        "apiVersion": API_VERSION, "kind": "TrainingJob", "metadata": {}, "spec": {}}
    spec = section(job, "spec")
    metadata = section(job, "metadata")
    if options.name:
        metadata["name"] = options.name
    if options.namespace:
        if metadata.get("namespace") not in (None, options.namespace):
            raise Problem(f"--namespace must be {metadata['namespace']}, as in {options.file}, got {options.namespace}")
        metadata["namespace"] = options.namespace
    if options.queue:
        section(metadata, "labels")[_QUEUE_LABEL] = options.queue
    if options.workers:
        _set_workers(section(spec, "workers"), options.workers)
    if options.template:
        section(spec, "workers")["templateFrom"] = {"name": options.template}
    for assignment in options.set:
        overrides.set_field(spec, assignment)
    spec = job["spec"] = _with_decimals(spec)
    _check_strings("", job)
    for path, group in _groups(spec).items():
        _check_strings(f"{path}.template.", at(group, "template"))
        if at(group, "template", "spec", "containers") and not group.get("templateFrom"):
            worker_in(group["template"]["spec"]).setdefault("name", "worker")  # --set may have added it
    if options.image:
        for pod in _pods(spec):
            worker_in(pod)["image"] = options.image
    if options.command and spec.get("training"):
        raise Problem("spec.training (a built-in model) cannot be combined with a command after --; remove one of them")
    if options.command and not at(spec, "workers", "templateFrom") and not worker_in(_pods(spec)[0]).get("image"):
        raise Problem("the workers have no image: pass --template NAME (kubectl get podtemplates lists them), or an "
                      "--image with PyTorch and Grapevine's wheel")
    return job


def other_queues(job: Object, queue: str, template: Object) -> list[str]:
    """Warns of pod templates that name another queue. `template` is that of the workers' PodTemplate."""
    warnings = []
    for path, group in _groups(job["spec"]).items():
        inherited = at(template, "metadata", "labels", _QUEUE_LABEL) if path == "spec.workers" else None
        if (own := at(group, "template", "metadata", "labels", _QUEUE_LABEL) or inherited) not in (None, queue):
            warnings.append(f"warning: --queue does not apply to {path}, whose pod template names the queue {own}")
    return warnings


def set_variables(job: Object, names: Iterable[str], secret: Object) -> None:
    """Gives all workers these variables. The Secret has their values, in the same order."""
    variables = [{"name": name, "valueFrom": {"secretKeyRef": {"name": secret["metadata"]["name"], "key": key}}}
                 for name, key in zip(names, secret["data"], strict=True)]
    for pod in _pods(job["spec"]):
        _put(worker_in(pod), "env", *variables)


def run_in_folder(job: Object, command: list[str], parts: list[Object]) -> None:
    """Makes all workers unpack the folder from these Secrets, and run the command in it."""
    volume = {"projected": {"sources": [{"secret": {"name": each["metadata"]["name"]}} for each in parts]}}
    python = command[0] if start.is_python(command[0]) else "python3"
    for pod in _pods(job["spec"]):
        worker = worker_in(pod)
        worker.update(command=[_literal(python), f"{_PACKED_FOLDER}/{START}"],
                      args=[_literal(word) for word in command], workingDir=WORKING_FOLDER)
        _put(worker, "volumeMounts", {"name": "grapevine-packed", "mountPath": _PACKED_FOLDER, "readOnly": True},
             {"name": "grapevine-work", "mountPath": WORKING_FOLDER})
        _put(pod, "volumes", {"name": "grapevine-packed", **volume}, {"name": "grapevine-work", "emptyDir": {}})
