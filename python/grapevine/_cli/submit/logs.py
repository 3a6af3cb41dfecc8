"""Reads a pod's log, and delivers each line once even if the stream is interrupted."""
from __future__ import annotations

import collections
import datetime
import re
import threading
from collections.abc import Callable, Iterable, Iterator

from .cluster import ApiError, Cluster

_STAMP = re.compile(rb"(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.\d+)?(Z|[+-]\d\d:\d\d) ")
_OVERLAP_SECONDS = 1  # lines of standard output and standard error are not strictly ordered by timestamp
_PAUSE_SECONDS = 1
_LAST_ATTEMPTS = 3  # after the pod has ended


class Position:
    """How far a log has been read. A log can only be resumed at a whole second, so some lines are sent again."""

    def __init__(self, on_gap: Callable[[], None]) -> None:
        """`on_gap` is called if a resumed log lacks the last lines that were read: the kubelet has rotated it."""
        self._on_gap = on_gap
        self._seen: dict[int, collections.Counter[int]] = {}  # second: hashes of its lines; only the latest seconds

    def query(self) -> dict[str, str]:
        """The parameters of a request that resumes the log."""
        if not self._seen:
            return {}
        since = datetime.datetime.fromtimestamp(max(self._seen) - _OVERLAP_SECONDS, datetime.UTC)
        return {"sinceTime": since.strftime("%Y-%m-%dT%H:%M:%SZ")}

    def new_lines(self, lines: Iterable[bytes]) -> Iterator[str]:
        """Takes the response to such a request, and yields the new lines without their timestamps."""
        again = sum(self._seen.values(), collections.Counter[int]())
        expects_overlap = bool(again)
        for line in lines:
            stamp = _STAMP.match(line)
            if not stamp:
                continue  # a message from the kubelet, such as that the container is gone
            if expects_overlap and not again[hash(line)]:
                self._on_gap()
            expects_overlap = False
            if again[hash(line)] > 0:
                again[hash(line)] -= 1
                continue
            time = (stamp[1] + stamp[2].replace(b"Z", b"+00:00")).decode()
            second = int(datetime.datetime.fromisoformat(time).timestamp())
            self._seen.setdefault(second, collections.Counter())[hash(line)] += 1
            oldest = max(self._seen) - _OVERLAP_SECONDS
            self._seen = {each: hashes for each, hashes in self._seen.items() if each >= oldest}
            # A progress bar redraws itself after a carriage return: only its last state is shown.
            yield line[stamp.end():].rstrip(b"\r\n").rpartition(b"\r")[2].decode(errors="replace")


class LogReader(threading.Thread):
    """Passes each log line of a container to `show`, and the reason to `warn` if it cannot read the log."""

    def __init__(self, cluster: Cluster, pod: str, container: str, show: Callable[[str], None],
                 warn: Callable[[str], None]) -> None:
        super().__init__(daemon=True)
        self.ended = threading.Event()  # the caller sets it when the container has ended
        self._cluster, self._show, self._warn = cluster, show, warn
        self._pod, self._container = pod, container

    def run(self) -> None:
        position = Position(lambda: self._warn(f"some lines of {self._pod} may be missing, because its node has "
                                               "rotated the log"))
        attempts = _LAST_ATTEMPTS
        while True:
            # A stream also ends if a proxy closes it. So only one that began after the container's end is complete.
            is_last = self.ended.is_set()
            lines = self._cluster.lines(f"{self._cluster.path('pods', self._pod)}/log", container=self._container,
                                        follow="true", timestamps="true", **position.query())
            try:
                for text in position.new_lines(line for line in lines if is_last or line.endswith(b"\n")):
                    self._show(text)
                if is_last:
                    return
            except ApiError as error:
                attempts -= is_last
                if error.code == 404:
                    return
                if error.code == 403:
                    self._warn("logs are not shown, because you are not allowed to get pods/log")
                    return
                if error.code != 0 or attempts == 0:
                    self._warn(f"the log of {self._pod} cannot be read at the moment: "
                               + re.sub(r"\?[^\s\"]*", "", str(error)))  # without the query, which changes
                if attempts == 0:
                    return
            (threading.Event() if is_last else self.ended).wait(_PAUSE_SECONDS)
