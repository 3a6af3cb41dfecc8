"""Formats a job's status and its CommunicationGraph for the terminal."""
from __future__ import annotations

import datetime
import re
from collections.abc import Iterator

from . import storage
from .job import Object, at
from .terminal import BAD_INPUT, FAILED, STOPPED, SUCCEEDED, counted, listed

_EVERY_SECONDS = 5  # between two lines of progress, as in `grapevine run`
_OPERATOR_SECONDS = 10  # a running operator writes a status within this time
_STATES = ("Suspended", "Degraded", "Running", "Waiting")
_WARNINGS = ("CheckpointFailing", "WorkerWarning", "ModelsApart")
_UNHEALTHY_LIST = re.compile(r"(^|; )unhealthy workers: .*", re.DOTALL)  # in WorkerWarning; they get their own lines
_HEALTH_VERBS = {"Recovered": "has recovered", "Replaced": "was replaced", "Left": "has left"}


def _true(job: Object, *types: str) -> list[Object]:
    conditions = at(job, "status", "conditions") or []
    return [each for each in conditions if each["type"] in types and each["status"] == "True"]


def _unhealthy_workers(job: Object) -> list[str]:
    lines = []
    for worker in at(job, "status", "unhealthyWorkers") or []:
        node = f" on node {worker['node']}" if worker.get("node") else ""
        verb = _HEALTH_VERBS.get(worker["state"], "is suspect")
        lines.append(f"warning: worker {worker['pod']}{node} {verb} ({worker['reason']}): {worker['message']}")
    return lines


def _warnings(job: Object, *types: str) -> list[str]:
    messages = [_UNHEALTHY_LIST.sub("", each["message"]) for each in _true(job, *types)]
    return [f"warning: {each}" for each in messages if each] + _unhealthy_workers(job)


def is_over(job: Object) -> bool:
    return bool(_true(job, "Succeeded", "Failed"))


def exit_status(job: Object) -> int:
    for failed in _true(job, "Failed"):
        if failed["reason"] == "Stopped":
            return STOPPED
        return BAD_INPUT if failed["reason"].startswith("Invalid") else FAILED
    return SUCCEEDED


def outcome(job: Object, pods: list[Object]) -> Iterator[str]:
    """Yields the final lines about a job that has ended."""
    end = _true(job, "Succeeded", "Failed")[0]
    yield f"{end['type']} ({end['reason']}): {end['message']}"
    yield from _warnings(job, "WorkerWarning")
    if sent := at(job, "status", "bytesSent"):
        amount = f"{sent / 1e9:.1f} GB" if sent >= 1e9 else f"{sent / 1e6:.1f} MB"
        yield f"workers sent each other {amount} through sockets"
    result = at(job, "status", "result") or {}
    numbers = {name: result[name] for name in ("accuracy", "loss") if name in result} | result.get("metrics", {})
    if numbers:
        yield "result: " + ", ".join(f"{name} {value}" for name, value in numbers.items())
    if not (file := result.get("checkpoint")):
        if result:
            yield "the model was not saved"
        return
    writers = [pod for pod in pods if pod["metadata"]["name"] == result.get("pod")] or pods
    if not writers:
        yield f"the model is in {file}"
    elif place := storage.place_of(storage.mounts_in(writers[0]), file):
        yield f"the model is in {file}, which is {place}"
    else:
        yield f"the model is lost: {file} was not on a persistent volume"


def _summary(job: Object) -> str:
    progress = at(job, "status", "progress") or {}
    if not progress.get("samples"):
        return ""
    parts = [f"{progress.get('percent', 0)} %", f"epoch {progress.get('dataEpoch', 0)}",
             counted(at(job, "status", "workers", "members") or 0, "worker")]
    if rate := float(progress.get("samplesPerSecond") or 0):
        parts.append(f"{rate:.0f} samples/s")
    if left := progress.get("remainingSeconds"):
        parts.append(f"{datetime.timedelta(seconds=left)} left")
    return ", ".join(parts)


class Progress:
    """Yields lines for what has changed since the last call. Times are in seconds since following began."""

    def __init__(self) -> None:
        self._conditions: list[str] = []
        self._summary = ""
        self._summary_due = 0.0
        self._members: dict[int, str] = {}

    def of_job(self, job: Object, now: float) -> Iterator[str]:
        conditions = [f"{each['type']}: {each['message']}" for each in _true(job, *_STATES)[:1]]
        conditions += _warnings(job, *_WARNINGS)
        if not at(job, "status", "conditions") and now >= _OPERATOR_SECONDS:
            conditions.append("the job has no status yet; check that an operator is running and watches this namespace")
        yield from (each for each in conditions if each not in self._conditions)
        self._conditions = conditions
        if now >= self._summary_due and (summary := _summary(job)) and summary != self._summary:
            self._summary, self._summary_due = summary, now + _EVERY_SECONDS
            yield summary

    def of_graph(self, graph: Object) -> Iterator[str]:
        status = graph.get("status") or {}
        # Very large graphs leave the job's name out of their pods' names.
        members = {each["id"]: (graph["metadata"]["name"] if each["pod"].startswith("-") else "") + each["pod"]
                   for each in status.get("members", [])}
        changes = {"joined": [pod for member, pod in members.items() if member not in self._members],
                   "left": [pod for member, pod in self._members.items() if member not in members]}
        self._members = members
        if events := [f"{listed(pods)} {verb}" for verb, pods in changes.items() if pods]:
            gap = float(status["spectralGap"])
            yield f"{'; '.join(events)}: {counted(len(members), 'worker')}, spectral gap {gap:.2g}"
