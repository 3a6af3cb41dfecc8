"""Reads the state of a worker from its pod."""
from __future__ import annotations

from .job import Object, at


def worker_name(pod: Object) -> str:
    """The worker's container. A webhook may have put another one before it."""
    named = at(pod, "metadata", "annotations", "grapevine.dev/worker-container")
    return str(named or pod["spec"]["containers"][0]["name"])


def _worker_state(pod: Object) -> Object:
    statuses = at(pod, "status", "containerStatuses") or []
    return next((each.get("state") or {} for each in statuses if each["name"] == worker_name(pod)), {})


def has_ended(pod: Object) -> bool:
    return "terminated" in _worker_state(pod) or at(pod, "status", "phase") in ("Succeeded", "Failed")


def _failed_init_container(pod: Object) -> Object | None:
    """Its status. One that is always restarted runs beside the worker, and is killed when the pod ends."""
    containers = pod["spec"].get("initContainers", [])
    restarted = {each["name"] for each in containers if each.get("restartPolicy") == "Always"}
    return next((each for each in at(pod, "status", "initContainerStatuses") or []
                 if each["name"] not in restarted and at(each, "state", "terminated", "exitCode")), None)


def container_to_show(pod: Object) -> str | None:
    """The one whose log is shown: an init container that has failed, or the worker once it has started."""
    if failed := _failed_init_container(pod):
        return str(failed["name"])
    return worker_name(pod) if _worker_state(pod).keys() & {"running", "terminated"} else None


def failure_of(pod: Object) -> str | None:
    name, init = pod["metadata"]["name"], _failed_init_container(pod)
    ended = (init["state"] if init else _worker_state(pod)).get("terminated") or {}
    who = f"the init container {init['name']} of {name}" if init else name
    if ended.get("reason") in ("StartError", "ContainerCannotRun"):
        remedy = "" if init else "; the image must contain Python and the command"
        return f"{who} did not start{remedy}: {ended.get('message', '')}"
    if ended.get("reason") == "OOMKilled":
        return f"{who} was killed, because it exceeded its memory limit"
    if at(pod, "status", "phase") == "Failed" and (reason := at(pod, "status", "reason")):
        return f"{name} was terminated ({reason}): {at(pod, 'status', 'message') or ''}"
    return f"{who} ended with exit status {ended['exitCode']}" if ended.get("exitCode") else None
