"""Creates a job and the ConfigMap with its folder: both or neither."""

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
        message += f"; ask for the role edit in namespace {cluster.namespace}, or pass another --namespace"
    elif 'unknown field "spec.workers.templateFrom"' in str(error):
        message = "Grapevine in this cluster is too old for --template; upgrade it, or pass --image instead"
    return Problem(message, BAD_INPUT if error.code in (400, 404, 409, 422) else FAILED)


def create(cluster: Cluster, body: Object) -> Object:
    """Creates a TrainingJob or a ConfigMap, and returns it as the API server stored it."""
    try:
        return cluster.create(f"{body['kind'].lower()}s", body)
    except ApiError as error:
        raise _refusal(cluster, error, body["kind"]) from error


def _roll_back(cluster: Cluster, name: str, config_map: str) -> None:
    """Deletes the job if it refers to this ConfigMap. Even a request without a response may have created it."""
    path = cluster.path("trainingjobs", name)
    try:
        job = cluster.get(path)
        if config_map in json.dumps(job["spec"]):
            cluster.delete(path, job["metadata"]["uid"])
            say(f"the job {name} was deleted, because its folder could not be uploaded")
    except ApiError as error:
        if error.code != 404:
            say(f"the job {name} may exist without its folder ({error}); if so, delete it: "
                f"kubectl delete tj {name} --namespace {cluster.namespace}")


def create_with_folder(cluster: Cluster, job: Object, config_map: Object) -> Object:
    """The job comes first, since the ConfigMap names its owner by UID. Pods wait until their ConfigMap exists."""
    name = job["metadata"]["name"]
    created = None
    try:
        created = create(cluster, job)
        owner = {"apiVersion": API_VERSION, "kind": "TrainingJob", "name": name, "uid": created["metadata"]["uid"]}
        create(cluster, {**config_map, "metadata": {**config_map["metadata"], "ownerReferences": [owner]}})
    except BaseException as error:  # Ctrl-C too
        refused = isinstance(error.__cause__, ApiError) and 400 <= error.__cause__.code < 500
        if created or not refused:
            _roll_back(cluster, name, config_map["metadata"]["name"])
        raise
    return created
