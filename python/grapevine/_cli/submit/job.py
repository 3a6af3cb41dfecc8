"""Builds the TrainingJob that a command line describes."""

import argparse
import json
import pathlib
import re
import secrets
from typing import Any

import yaml

from . import start
from .terminal import Problem

Object = dict[str, Any]  # a Kubernetes object, or a part of one

API_VERSION = "grapevine.dev/v1alpha1"
WORKING_FOLDER = "/grapevine/work"
START = "start.py"  # in the ConfigMap
_PACKED_FOLDER = "/grapevine/packed"
_MAX_STEM = 40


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


def random_suffix() -> str:
    return "".join(secrets.choice("bcdfghjklmnpqrstvwxz2456789") for _ in range(5))  # as in Kubernetes


def script_of(command: list[str]) -> str | None:
    """The Python file that the command runs, if it names one before the script's own options."""
    for before, word in zip(["", *command], command, strict=False):
        if before == "-c" or before == "-m" and word != "grapevine":
            return None
        if re.fullmatch(r"[^-].*\.py", word):
            return word
    return None


def _documents(text: str | bytes, source: str) -> list[Any]:
    """Parses YAML. Fractional numbers and dates become strings, as the TrainingJob's schema requires."""
    try:
        as_json = json.dumps(list(yaml.safe_load_all(text)), default=str)
    except (yaml.YAMLError, ValueError, TypeError, RecursionError) as error:
        raise Problem(f"{source}: {error}") from None
    documents: list[Any] = json.loads(
        as_json, parse_constant=str, parse_float=lambda word: int(float(word)) if float(word).is_integer() else word)
    return documents


def _read(file: str) -> Object:
    try:
        documents = _documents(pathlib.Path(file).read_bytes(), file)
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


def set_field(spec: Object, assignment: str) -> None:
    path, equals, text = assignment.partition("=")
    *parents, key = keys = path.split(".")
    values = _documents(text, f"--set {assignment}") or [None]
    if not equals or not all(keys) or len(values) > 1:
        raise Problem(f"--set must be FIELD=VALUE, such as checkpoint.everySeconds=60, got {assignment!r}")
    section(spec, *parents)[key] = values[0]


def _set_workers(workers: Object, replicas: int) -> None:
    workers["replicas"] = replicas
    for bound, widen in (("minReplicas", min), ("maxReplicas", max)):
        if isinstance(workers.get(bound), int):
            workers[bound] = widen(workers[bound], replicas)


def _pods(spec: Object) -> list[Object]:
    """The pod specs of spec.workers and of each worker group."""
    return [section(group, "template", "spec") for group in (section(spec, "workers"), *entries(spec, "workerGroups"))]


def _worker(pod: Object) -> Object:
    pod["containers"] = entries(pod, "containers") or [{"name": "worker"}]
    return entries(pod, "containers")[0]


def _put(parent: Object, key: str, *added: Object) -> None:
    """Adds entries to a list, replacing those with the same names."""
    by_name = {each["name"]: each for each in added}
    parent[key] = [*(each for each in entries(parent, key) if each.get("name") not in by_name), *by_name.values()]


def _literal(text: str) -> str:
    return text.replace("$", "$$")  # Kubernetes would expand $(NAME), and halve $$


def describe(options: argparse.Namespace) -> Object:
    """Returns the job without the command after `--`, which `run_in_folder` adds."""
    job = _read(options.file) if options.file else {
        "apiVersion": API_VERSION, "kind": "TrainingJob", "metadata": {}, "spec": {}}
    spec = section(job, "spec")
    metadata = section(job, "metadata")
    stem = pathlib.PurePath(options.file or script_of(options.command) or options.command[0]).stem
    stem = re.sub(r"[^a-z0-9]", "-", stem.lower())[:_MAX_STEM].strip("-") or "job"
    metadata["name"] = options.name or metadata.get("name") or f"{stem}-{random_suffix()}"
    if options.workers:
        _set_workers(section(spec, "workers"), options.workers)
    if options.template:
        section(spec, "workers")["templateFrom"] = {"name": options.template}
    for assignment in options.set:
        set_field(spec, assignment)
    if options.image:
        for pod in _pods(spec):
            _worker(pod)["image"] = options.image
    if options.env:
        for pod in _pods(spec):
            _put(_worker(pod), "env", *({"name": name, "value": _literal(value)} for name, value in options.env))
    if options.command and spec.get("training"):
        raise Problem("spec.training (a built-in model) cannot be combined with a command after --; remove one of them")
    if options.command and not at(spec, "workers", "templateFrom") and not _worker(_pods(spec)[0]).get("image"):
        raise Problem("the workers have no image: pass --template NAME (kubectl get podtemplates lists them), or an "
                      "--image with PyTorch and Grapevine's wheel")
    return job


def run_in_folder(job: Object, command: list[str], config_map: str) -> None:
    """Makes all workers unpack the folder from this ConfigMap, and run the command in it."""
    python = command[0] if start.is_python(command[0]) else "python3"
    for pod in _pods(job["spec"]):
        worker = _worker(pod)
        worker.update(command=[_literal(python), f"{_PACKED_FOLDER}/{START}"],
                      args=[_literal(word) for word in command], workingDir=WORKING_FOLDER)
        _put(worker, "volumeMounts", {"name": "grapevine-packed", "mountPath": _PACKED_FOLDER, "readOnly": True},
             {"name": "grapevine-work", "mountPath": WORKING_FOLDER})
        _put(pod, "volumes", {"name": "grapevine-packed", "configMap": {"name": config_map}},
             {"name": "grapevine-work", "emptyDir": {}})
