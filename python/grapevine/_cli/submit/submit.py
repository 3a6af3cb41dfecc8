"""The steps of `grapevine submit`: build the job, then print it, or create and follow it."""
from __future__ import annotations

import argparse
import json
import os
import pathlib
import sys

from . import creation, folder, gpu_limit, job, manifests, storage, template
from .arguments import cluster_options
from .cluster import ApiError, Cluster
from .follow import Follower
from .job import Object, at
from .terminal import FAILED, STOPPED, SUCCEEDED, Problem, counted, listed, say, size


def _pack(options: argparse.Namespace) -> bytes:
    here = pathlib.Path.cwd()
    packed = folder.pack(here, manifests.MAX_ARCHIVE_BYTES, reproducible=options.dry_run,
                         output=os.fstat(sys.stdout.fileno()) if options.dry_run else None)
    if script := job.script_of(options.command):
        folder.check_script(here, packed, script)
    say(f"packed {counted(len(packed.names), 'file')} of {here}: {size(len(packed.archive))}")
    for reason in dict.fromkeys(packed.left_out.values()):
        say(f"left out ({reason}): {listed([path for path, why in packed.left_out.items() if why == reason])}")
    return packed.archive


def _complete(options: argparse.Namespace, wanted: Object, cluster: Cluster | None) -> None:
    """Adds what depends on the PodTemplate. Without a cluster, that cannot be read."""
    spec = wanted["spec"]
    found: Object = {}
    try:
        if name := at(spec, "workers", "templateFrom", "name"):
            if cluster is None:
                raise template.Unreadable("--dry-run does not read from the cluster")
            found = template.find(cluster, name)
        place = storage.arrange(spec, found.get("spec") or {})
    except template.Unreadable as why:
        place = storage.message_without_template(spec, str(why))
    if options.gpus_per_worker:
        gpu_limit.set_limit(spec, options.gpus_per_worker, found.get("spec") or {})
    for warning in job.other_queues(wanted, options.queue, found) if options.queue else []:
        say(warning)
    say(place)


def _print(options: argparse.Namespace) -> None:
    wanted = job.describe(options)
    archive = _pack(options) if options.command else b""
    if not wanted["metadata"].get("name"):
        described = json.dumps([wanted, options.command, options.env, options.gpus_per_worker], sort_keys=True).encode()
        wanted["metadata"]["name"] = f"{job.stem(options)}-{job.suffix(described + archive)}"
    secrets = manifests.add_secrets(wanted, options, archive)
    _complete(options, wanted, None)
    print(manifests.text_of([*secrets, wanted]), end="", flush=True)


def _create(options: argparse.Namespace) -> tuple[Cluster, Object]:
    wanted = job.describe(options)
    metadata = wanted["metadata"]
    metadata["name"] = metadata.get("name") or f"{job.stem(options)}-{job.suffix()}"
    cluster = Cluster(options.kubeconfig, options.context, metadata.get("namespace"))
    secrets = manifests.add_secrets(wanted, options, _pack(options) if options.command else b"")
    _complete(options, wanted, cluster)
    return cluster, creation.create(cluster, wanted, secrets)


def _find(options: argparse.Namespace) -> tuple[Cluster, Object]:
    cluster = Cluster(options.kubeconfig, options.context, options.namespace)
    try:
        return cluster, cluster.get(cluster.path("trainingjobs", options.attach))
    except ApiError as error:
        if error.code == 404:
            raise Problem(f"there is no job {options.attach} in namespace {cluster.namespace}") from None
        raise


def submit(options: argparse.Namespace) -> int:
    """Returns the exit status, or raises a Problem."""
    if options.dry_run:
        _print(options)
        return SUCCEEDED
    try:
        cluster, created = _find(options) if options.attach else _create(options)
    except ApiError as error:
        raise Problem(str(error), FAILED) from None
    name, where = created["metadata"]["name"], cluster_options(options, cluster.namespace)
    hints = (f"the job {name} keeps running\n"
             f"  to follow it:  grapevine submit --attach {name} {where}\n"
             f"  to stop it:    kubectl annotate tj {name} grapevine.dev/stop-requested=true {where}\n"
             f"  to delete it:  kubectl delete tj {name} {where}")
    if options.detach:
        print(name, flush=True)
        say(hints)
        return SUCCEEDED
    try:
        say(f"following the job {name} in namespace {cluster.namespace}; Ctrl-C leaves it running")
        return Follower(cluster, created).follow()
    except (KeyboardInterrupt, BrokenPipeError):
        say(hints)
        return STOPPED
    except ApiError as error:
        raise Problem(f"{error}; {hints}", FAILED) from None
