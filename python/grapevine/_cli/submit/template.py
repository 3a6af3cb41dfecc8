"""Looks up a PodTemplate in the same way as the operator: in the job's namespace, then in the operator's."""
from __future__ import annotations

import contextlib

from .cluster import ApiError, Cluster
from .job import Object, at
from .terminal import Problem, listed

_DEFAULT_NAMESPACE = "grapevine-system"


class Unreadable(Exception):
    """This user cannot read the template, but the operator might. The message gives the reason."""


def _operators_namespace(cluster: Cluster) -> str | None:
    try:
        leaders = cluster.get("/api/v1/pods", labelSelector="grapevine.dev/leader=true")["items"]
    except ApiError:
        return None
    namespaces = {str(pod["metadata"]["namespace"]) for pod in leaders}
    return namespaces.pop() if len(namespaces) == 1 else None


def _read(cluster: Cluster, name: str, namespace: str) -> Object | None:
    try:
        return at(cluster.get(cluster.path("podtemplates", name, namespace)), "template") or {}
    except ApiError as error:
        if error.code == 403:
            raise Unreadable(f"you are not allowed to read PodTemplates in namespace {namespace}") from None
        if error.code != 404:
            raise
    return None


def find(cluster: Cluster, name: str) -> Object:
    """The PodTemplate's field `template`. Raises a Problem if it is certain that there is no such template."""
    if (found := _read(cluster, name, cluster.namespace)) is not None:
        return found
    operators = _operators_namespace(cluster)
    if (found := _read(cluster, name, operators or _DEFAULT_NAMESPACE)) is not None:
        return found
    if operators is None:
        raise Unreadable(f"it is neither in namespace {cluster.namespace} nor in {_DEFAULT_NAMESPACE}")
    namespaces = list(dict.fromkeys([cluster.namespace, operators]))
    others = set()
    for namespace in namespaces:
        with contextlib.suppress(ApiError):
            others |= {each["metadata"]["name"]
                       for each in cluster.get(cluster.path("podtemplates", namespace=namespace))["items"]}
    raise Problem(f"there is no PodTemplate {name} in namespace {' or '.join(namespaces)}; "
                  + (f"available: {listed(sorted(others))}" if others else "create one, or pass --image instead"))
