"""Chooses `checkpoint.path` as the operator does, and finds the volume on which the job's model is saved."""
from __future__ import annotations

import posixpath
import re
from collections.abc import Sequence

from .job import Object, at, entries, section
from .pods import worker_name

_EPHEMERAL = {"emptyDir", "ephemeral", "configMap", "secret", "projected", "downwardAPI", "image"}
_SHARED = {"persistentVolumeClaim", "nfs"}  # only these are chosen by default
_FOR_MODELS = re.compile(r"checkpoint|ckpt|model|output|result")

Mounts = dict[str, tuple[Object, Object]]  # path: the worker's mount there, and its volume


def _mounts_of(pods: Sequence[Object]) -> Mounts:
    """Later pod specs override earlier ones, in the same way as a job overrides its PodTemplate."""
    volumes = {volume.get("name"): volume for pod in pods for volume in entries(pod, "volumes")}
    return {posixpath.normpath(str(mount.get("mountPath"))): (mount, volumes.get(mount.get("name"), {}))
            for pod in pods for worker in entries(pod, "containers")[:1] for mount in entries(worker, "volumeMounts")}


def mounts_in(pod: Object) -> Mounts:
    """The mounts of the worker in an existing pod, which may have other containers before it."""
    name = worker_name(pod)
    return _mounts_of([{**pod["spec"], "containers": [each for each in pod["spec"]["containers"]
                                                      if each["name"] == name]}])


def _persists(mount: Object, volume: Object) -> bool:
    read_only = mount.get("readOnly") or any(at(source, "readOnly") for source in volume.values())
    return not read_only and bool(volume.keys() - _EPHEMERAL - {"name"})


def _default_path(mounts: Mounts) -> str | None:
    usable = [path for path, (mount, volume) in mounts.items() if _persists(mount, volume) and volume.keys() & _SHARED]
    if not usable:
        return None
    path = next((path for path in usable if _FOR_MODELS.search(f"{path} {mounts[path][0].get('name')}")), usable[0])
    return path if posixpath.basename(path) == "checkpoints" else posixpath.join(path, "checkpoints")


def place_of(mounts: Mounts, path: str) -> str | None:
    """Describes the volume that stores this path of the worker; returns None if it is not writable and persistent."""
    path = posixpath.normpath(path)
    above = [each for each in mounts if f"{path}/".startswith(f"{each.rstrip('/')}/")]
    if not above or not _persists(*mounts[top := max(above, key=len)]):
        return None
    mount, volume = mounts[top]
    inner = posixpath.normpath(posixpath.join(mount.get("subPath") or mount.get("subPathExpr") or "",
                                              posixpath.relpath(path, top)))
    claim = at(volume, "persistentVolumeClaim", "claimName")
    name = f"the PersistentVolumeClaim {claim}" if claim else f"the volume {volume['name']}"
    return (name if inner == "." else f"{inner} on {name}") + (" of the pod's node" if "hostPath" in volume else "")


def _message(mounts: Mounts, path: str | None) -> str:
    if not path:
        return ("warning: the model will be lost, because the workers have no writable PersistentVolumeClaim; to keep "
                "it, pass a --template that has one")
    if place := place_of(mounts, str(path)):
        return f"the model will be saved in {path}, which is {place}"
    return f"warning: the model will be lost, because {path} is not on a writable, persistent volume"


def arrange(spec: Object, template: Object) -> str:
    """Sets checkpoint.path if it is unset and there is a suitable volume. Returns a message about the model's place."""
    mounts = _mounts_of([template, at(spec, "workers", "template", "spec") or {}])
    if path := at(spec, "checkpoint", "path") or _default_path(mounts):
        section(spec, "checkpoint")["path"] = path
    return _message(mounts, path)


def message_without_template(spec: Object, why: str) -> str:
    """The message about the model's place if the template cannot be read."""
    if path := at(spec, "checkpoint", "path"):
        return f"the model will be saved in {path} if the template has a volume there; that is unknown, because {why}"
    return (f"the model will be saved if the template has a writable PersistentVolumeClaim; that is unknown, because "
            f"{why}; --set checkpoint.path=FOLDER chooses the folder")


def warning_for(spec: Object, pod: Object) -> str | None:
    """Checks the volumes of one of the job's pods. This works even if the user cannot read the template."""
    mounts = mounts_in(pod)
    path = at(spec, "checkpoint", "path") or _default_path(mounts)
    return None if path and place_of(mounts, path) else _message(mounts, path)
