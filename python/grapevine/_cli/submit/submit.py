"""The steps of `grapevine submit`: build the job, create it, and follow it."""

import argparse
import pathlib

from . import creation, folder, job, storage, template
from .arguments import cluster_options
from .cluster import ApiError, Cluster
from .follow import Follower
from .job import Object, at
from .terminal import FAILED, STOPPED, SUCCEEDED, Problem, counted, listed, say, size


def _pack(command: list[str]) -> bytes:
    here = pathlib.Path.cwd()
    packed = folder.pack(here, creation.MAX_ARCHIVE_BYTES)
    if script := job.script_of(command):
        folder.check_script(here, packed, script)
    say(f"packed {counted(len(packed.names), 'file')} of {here}: {size(len(packed.archive))}")
    for reason in dict.fromkeys(packed.left_out.values()):
        say(f"left out ({reason}): {listed([path for path, why in packed.left_out.items() if why == reason])}")
    return packed.archive


def _arrange_storage(cluster: Cluster, spec: Object) -> str:
    name = at(spec, "workers", "templateFrom", "name")
    try:
        return storage.arrange(spec, template.pod_spec(cluster, name) if name else {})
    except template.Unreadable as why:
        return storage.message_without_template(spec, str(why))


def _create(options: argparse.Namespace) -> tuple[Cluster, Object]:
    wanted = job.describe(options)
    metadata = wanted["metadata"]
    if options.namespace and metadata.get("namespace") not in (None, options.namespace):
        raise Problem(f"--namespace must be {metadata['namespace']}, as in {options.file}, got {options.namespace}")
    cluster = Cluster(options.kubeconfig, options.context, options.namespace or metadata.get("namespace"))
    archive = _pack(options.command) if options.command else None
    config_map = f"{metadata['name']}-folder-{job.random_suffix()}"  # a deleted job's ConfigMap may still exist
    if options.command:
        job.run_in_folder(wanted, options.command, config_map)
    say(_arrange_storage(cluster, wanted["spec"]))
    if archive is None:
        return cluster, creation.create(cluster, wanted)
    return cluster, creation.create_with_folder(cluster, wanted, config_map, archive)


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
