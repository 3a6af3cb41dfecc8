"""Creates a job and its Secrets: all or none."""
from __future__ import annotations

import json

from .cluster import ApiError, Cluster
from .job import API_VERSION, Object
from .terminal import BAD_INPUT, FAILED, Problem, say


def _refusal(cluster: Cluster, error: ApiError, kind: str) -> Problem:
    message = f"the {kind} was not created: {error}"
    if error.code == 404 and error.details.get("kind") == "namespaces":
        message = f"there is no namespace {cluster.namespace}; pass another one with --namespace"
    elif error.code == 404:
        message = "this cluster has no TrainingJob resource; install Grapevine's chart, or pass another --context"
    elif error.code == 409:
        message += "; pass another --name, follow the existing job with --attach, or delete it"
    elif error.code == 403 and "cannot create" in str(error):
        if kind == "Secret":
            message += "; submit needs the right to create secrets, in which it keeps the folder and --env"
        message += f"; ask for the role edit in namespace {cluster.namespace}, or pass another --namespace"
    elif 'unknown field "spec.workers.templateFrom"' in str(error):
        message = "Grapevine in this cluster is too old for --template; upgrade it, or pass --image instead"
    return Problem(message, BAD_INPUT if error.code in (400, 404, 409, 422) else FAILED)


def _create_one(cluster: Cluster, body: Object) -> Object:
    """Creates a TrainingJob or a Secret, and returns it as the API server stored it."""
    try:
        return cluster.create(f"{body['kind'].lower()}s", body)
    except ApiError as error:
        raise _refusal(cluster, error, body["kind"]) from error


def _roll_back(cluster: Cluster, name: str, secret: str) -> None:
    """Deletes the job if it refers to this Secret. Even a request without a response may have created it."""
    path = cluster.path("trainingjobs", name)
    try:
        job = cluster.get(path)
        if secret in json.dumps(job["spec"]):
            cluster.delete(path, job["metadata"]["uid"])
            say(f"the job {name} was deleted, because its Secrets could not be created")
    except ApiError as error:
        if error.code != 404:
            say(f"the job {name} may exist without its Secrets ({error}); if so, delete it: "
                f"kubectl delete tj {name} --namespace {cluster.namespace}")


def create(cluster: Cluster, job: Object, secrets: list[Object]) -> Object:
    """The job comes first, since a Secret names its owner by UID. Pods wait until their Secrets exist."""
    name = job["metadata"]["name"]
    created = None
    try:
        created = _create_one(cluster, job)
        owner = {"apiVersion": API_VERSION, "kind": "TrainingJob", "name": name, "uid": created["metadata"]["uid"]}
        for secret in secrets:
            _create_one(cluster, {**secret, "metadata": {**secret["metadata"], "ownerReferences": [owner]}})
    except BaseException as error:  # Ctrl-C too
        refused = isinstance(error.__cause__, ApiError) and 400 <= error.__cause__.code < 500
        if secrets and (created or not refused):
            _roll_back(cluster, name, secrets[0]["metadata"]["name"])
        raise
    return created
