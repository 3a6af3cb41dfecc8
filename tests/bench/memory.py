"""The memory of all processes that work in a folder."""

import contextlib
import pathlib
import re


def processes_in(folder: pathlib.Path) -> list[int]:
    found = []
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if (process / "cwd").readlink() == folder:
                found.append(int(process.name))
    return found


def _sizes(file: str) -> dict[str, int]:
    return {name: 1024 * int(size)
            for name, size in re.findall(r"^(\w+): +(\d+) kB", pathlib.Path(file).read_text(), re.MULTILINE)}


class Meter:
    """Make it before the processes start. Shared memory that others allocate afterwards is counted too."""

    def __init__(self, folder: pathlib.Path) -> None:
        self._folder = folder
        self._shared_before = _sizes("/proc/meminfo")["Shmem"]

    def bytes(self) -> int:
        """The sum of their PSS, and shared memory that is not mapped, such as a file in /dev/shm."""
        total = mapped = 0
        for process in processes_in(self._folder):
            with contextlib.suppress(OSError, KeyError):  # it has ended
                sizes = _sizes(f"/proc/{process}/smaps_rollup")
                total, mapped = total + sizes["Pss"], mapped + sizes["Pss_Shmem"]
        return total + max(0, _sizes("/proc/meminfo")["Shmem"] - self._shared_before - mapped)
