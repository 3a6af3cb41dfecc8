"""Which files are the job's: those in its common output that were changed since its start.

A script must know that start before it connects to the job, so a process adds an empty file to the job's folder at its
first batch. The name has the pod's UID and the age of the process, so all times are those of the storage, whose clock
may differ from a node's. These marks stay when the job is stopped, since a resume counts too.
"""
from __future__ import annotations

import contextlib
import os
import re
import site
import sys
import time
from collections.abc import Iterable
from pathlib import Path, PurePath
from typing import NamedTuple

_MOUNTS = Path("/proc/self/mountinfo")
_CACHES = ("HF_HOME", "HF_DATASETS_CACHE", "HF_HUB_CACHE", "TORCH_HOME", "XDG_CACHE_HOME", "TMPDIR")


def _is_private_to_pod(path: PurePath) -> bool:
    """The workers of `grapevine run` and `grapevine join` share all storage, even if that command runs in a pod."""
    is_local = "GRAPEVINE_STOP_FILE" in os.environ or "GRAPEVINE_MACHINE" in os.environ
    if is_local or "KUBERNETES_SERVICE_HOST" not in os.environ:
        return False
    private = {}  # by mount point
    for line in os.fsdecode(_MOUNTS.read_bytes()).splitlines():
        source, point = line.split(" ")[3:5]
        point = re.sub(r"\\([0-7]{3})", lambda found: chr(int(found[1], 8)), point)
        private[PurePath(point)] = point == "/" or "/kubernetes.io~empty-dir/" in source or " - tmpfs " in line
    return next((private[each] for each in (path, *path.parents) if each in private), True)


class Outputs:
    def __init__(self) -> None:
        self._working_folder = PurePath(os.getcwd())

    def include(self, path: str, caches: Iterable[str] = ()) -> bool:
        """`caches`: further folders to leave alone. No folder is left alone that has the working folder in it."""
        folders = [*caches, *filter(None, map(os.environ.get, _CACHES)), "~/.cache", "/tmp", "/dev", "/proc", "/sys",
                   sys.prefix, site.getuserbase(), *site.getsitepackages()]
        real = (os.path.realpath(os.path.expanduser(each)) for each in folders)
        return not (any(PurePath(path).is_relative_to(each) and not self._working_folder.is_relative_to(each)
                        for each in real) or _is_private_to_pod(PurePath(path)))


class Marks(NamedTuple):
    """Nanoseconds, as in `os.stat`. None if there was no such batch yet."""

    job_start: int | None  # when the first process started that has had a batch
    own_batch: int | None  # the first batch in this pod


def marks_folder() -> str:
    return os.path.join(os.environ["GRAPEVINE_JOB_FOLDER"], "started")


def process_age() -> int:
    with open("/proc/self/stat", "rb") as file:
        ticks = int(file.read().rpartition(b")")[2].split()[19])
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME) - ticks * 10**9 // os.sysconf("SC_CLK_TCK")


def add_mark(name: str = "") -> None:
    """`name`: in place of the pod's UID, for a process that has had no batch yet."""
    with contextlib.suppress(KeyError, OSError):  # the job has no storage, or this node cannot write to it
        name = name or os.environ["GRAPEVINE_POD_UID"]
        os.makedirs(marks_folder(), exist_ok=True)
        open(os.path.join(marks_folder(), f"{name}.{process_age()}"), "a").close()


def read_marks() -> Marks:
    starts, own = [], []
    with contextlib.suppress(KeyError, OSError), os.scandir(marks_folder()) as entries:
        for each in entries:
            pod, _, age = each.name.rpartition(".")
            if age.isdecimal():
                starts.append(each.stat().st_mtime_ns - int(age))
                own += [each.stat().st_mtime_ns] * (pod == os.environ["GRAPEVINE_POD_UID"])
    return Marks(min(starts, default=None), min(own, default=None))
