"""Shows a job's logs and progress until it ends."""
from __future__ import annotations

import contextlib
import functools
import gc
import queue
import re
import threading
import time
from collections.abc import Callable

from . import progress, start, storage
from .cluster import ApiError, Cluster
from .job import Object, at
from .logs import LogReader
from .pods import container_to_show, failure_of, has_ended
from .terminal import FAILED, Problem, say

MAX_READERS = 16  # each is a connection to the API server
_LAST_LOGS_SECONDS = 15  # the operator deletes pods that still run 10 seconds after their job's end
_MAX_QUEUED = 1000  # beyond this, a slow terminal blocks the readers
_TICK_SECONDS = 0.1
# Pods are large trees without cycles. By default, the garbage collector would spend more time on them than the parser.
_OBJECTS_BETWEEN_COLLECTIONS = 200_000
# The sidecar writes to the same log as the script. Its info lines are hidden, and its warnings are shown.
_SIDECAR_INFO = re.compile(r"\d{4}-[\d:.T-]+Z info  (.*) job=[\w/-]+( member=\d+)?")
_SUMMARY = "script: "  # begins the info lines that say what the job does with the script


class Follower:
    """Background threads read from the cluster and queue tasks. The thread that calls `follow` runs these tasks."""

    def __init__(self, cluster: Cluster, job: Object) -> None:
        self._cluster, self._job = cluster, job
        self._name, self._uid = job["metadata"]["name"], job["metadata"]["uid"]
        self._own_pods = {"labelSelector": f"grapevine.dev/job-uid={self._uid}"}
        self._tasks: queue.Queue[Callable[[], None]] = queue.Queue(_MAX_QUEUED)
        self._progress = progress.Progress()
        self._pods: dict[str, Object] = {}  # by UID
        self._readers: dict[str, LogReader] = {}  # by the pod's UID
        self._active: list[LogReader] = []  # those that may still be reading
        self._skipped: set[str] = set()  # UIDs of pods for which no reader was free
        self._reported: set[str] = set()
        self._connected = True

    def follow(self) -> int:
        """Returns the job's exit status."""
        gc.set_threshold(_OBJECTS_BETWEEN_COLLECTIONS)
        named = {"fieldSelector": f"metadata.name={self._name}"}
        for plural, selector, callback in (("trainingjobs", named, self._on_jobs),
                                           ("communicationgraphs", named, self._on_graphs),
                                           ("pods", self._own_pods, self._on_pods)):
            threading.Thread(target=self._watch, args=(plural, selector, callback), daemon=True).start()
        began = time.monotonic()
        while not progress.is_over(self._job):
            for line in self._progress.of_job(self._job, time.monotonic() - began):
                say(line)
            self._do_task()
        self._show_last_logs()
        for line in progress.outcome(self._job, list(self._pods.values())):
            say(line)
        return progress.exit_status(self._job)

    def _later(self, task: Callable[..., None], *arguments: object) -> None:
        self._tasks.put(functools.partial(task, *arguments))

    def _do_task(self) -> bool:
        try:
            task = self._tasks.get_nowait()
        except queue.Empty:
            time.sleep(_TICK_SECONDS)  # costs less than waking up for each task
            return False
        task()
        return True

    def _watch(self, plural: str, selector: dict[str, str], callback: Callable[[str, list[Object]], None]) -> None:
        for update in self._cluster.watch(plural, selector):
            if isinstance(update, ApiError):
                self._later(self._on_error, plural, update)
            else:
                self._later(callback, *update)

    def _show_last_logs(self) -> None:
        # The watch of the pods may lag behind that of the job.
        with contextlib.suppress(ApiError):
            self._on_pods("LISTED", self._cluster.get(self._cluster.path("pods"), **self._own_pods)["items"])
        idle = 0.0  # the time for showing a long log does not count
        while any(reader.is_alive() for reader in self._active) or not self._tasks.empty():
            idle += 0 if self._do_task() else _TICK_SECONDS
            if idle > _LAST_LOGS_SECONDS:
                say("the last log lines of some pods may be missing; use kubectl logs to see them")
                return

    def _say_once(self, message: str) -> None:
        if message not in self._reported:
            self._reported.add(message)
            say(message)

    def _on_error(self, plural: str, error: ApiError) -> None:
        if plural != "trainingjobs":
            if error.code == 403:
                hidden = "logs" if plural == "pods" else "workers that join and leave"
                self._say_once(f"{hidden} are not shown, because you are not allowed to list {plural}")
        elif error.code in (401, 403, 404):
            raise error
        elif self._connected:
            self._connected = False
            say(f"{error}; the job is not affected, retrying")

    def _on_jobs(self, event: str, jobs: list[Object]) -> None:
        if progress.is_over(self._job):
            return  # its TTL may expire now
        if not self._connected:
            self._connected = True
            say("reconnected to the cluster")
        # The last state of a deleted job may have its result.
        if (not jobs or jobs[0]["metadata"]["uid"] != self._uid
                or event == "DELETED" and not progress.is_over(jobs[0])):
            raise Problem(f"the job {self._name} was deleted", FAILED)
        self._job = jobs[0]
        if name := at(self._job, "status", "result", "pod"):
            for pod in self._pods.values():
                if pod["metadata"]["name"] == name:
                    self._start_reader(pod)

    def _on_graphs(self, _event: str, graphs: list[Object]) -> None:
        for graph in graphs:
            owners = [owner["uid"] for owner in at(graph, "metadata", "ownerReferences") or []]
            if self._uid in owners and not progress.is_over(self._job):
                for line in self._progress.of_graph(graph):
                    say(line)

    def _on_pods(self, event: str, pods: list[Object]) -> None:
        """Looks only at the pods of this event, since a job may have thousands."""
        if event == "LISTED":
            for uid in self._pods.keys() - {pod["metadata"]["uid"] for pod in pods}:
                self._forget(uid)
        for pod in sorted(pods, key=has_ended):
            uid = pod["metadata"]["uid"]
            pod["metadata"].pop("managedFields", None)  # half of its memory
            self._pods[uid] = pod
            if warning := storage.warning_for(self._job["spec"], pod):  # worker groups have volumes of their own
                self._say_once(warning)
            self._start_reader(pod)
            if uid in self._readers and has_ended(pod):
                self._readers[uid].ended.set()
            if failure := failure_of(pod):
                self._say_once(failure)
            if event == "DELETED":
                self._forget(uid)

    def _forget(self, uid: str) -> None:
        del self._pods[uid]
        if uid in self._readers:
            self._readers[uid].ended.set()

    def _start_reader(self, pod: Object) -> None:
        name, uid = pod["metadata"]["name"], pod["metadata"]["uid"]
        # The pod that reports the result prints the script's last lines.
        has_result = name == at(self._job, "status", "result", "pod")
        container = container_to_show(pod)
        if not container or uid in self._readers or uid in self._skipped and not has_result:
            return
        self._active = [each for each in self._active if each.is_alive()]
        if not has_result and len(self._active) >= MAX_READERS:
            self._skipped.add(uid)
            self._say_once(f"only the logs of {MAX_READERS} pods are shown; use kubectl logs for the others")
            return
        reader = LogReader(self._cluster, name, container, functools.partial(self._later, self._show, name),
                           functools.partial(self._later, self._say_once))
        if has_ended(pod):
            reader.ended.set()
        self._readers[uid] = reader
        self._active.append(reader)
        reader.start()

    def _show(self, pod: str, line: str) -> None:
        if line.startswith(start.PREFIX):
            self._say_once(line.removeprefix(start.PREFIX))
        elif not (info := _SIDECAR_INFO.fullmatch(line)):
            print(f"[{pod.removeprefix(self._name + '-')}] {line}", flush=True)
        elif info[1].startswith(_SUMMARY):
            self._say_once(info[1])
