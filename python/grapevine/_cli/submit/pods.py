"""Reads the state of a worker from its pod."""

from .job import Object, at


def worker_name(pod: Object) -> str:
    """The worker's container. A webhook may have put another one before it."""
    named = at(pod, "metadata", "annotations", "grapevine.dev/worker-container")
    return str(named or pod["spec"]["containers"][0]["name"])


def worker_state(pod: Object) -> Object:
    statuses = at(pod, "status", "containerStatuses") or []
    return next((each.get("state") or {} for each in statuses if each["name"] == worker_name(pod)), {})


def has_ended(pod: Object) -> bool:
    return "terminated" in worker_state(pod) or at(pod, "status", "phase") in ("Succeeded", "Failed")


def failure_of(pod: Object) -> str | None:
    ended = worker_state(pod).get("terminated") or {}
    name = pod["metadata"]["name"]
    if ended.get("reason") in ("StartError", "ContainerCannotRun"):
        return f"{name} did not start; the image must contain Python and the command: {ended.get('message', '')}"
    if ended.get("reason") == "OOMKilled":
        return f"{name} was killed, because it exceeded its memory limit"
    if at(pod, "status", "phase") == "Failed" and (reason := at(pod, "status", "reason")):
        return f"{name} was terminated ({reason}): {at(pod, 'status', 'message') or ''}"
    return f"{name} ended with exit status {ended['exitCode']}" if ended.get("exitCode") else None
