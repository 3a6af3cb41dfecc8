"""Temporary files for large states, which would otherwise take as much memory again as the model and its optimiser.

MappedFile::MakeForState in worker/script/mapped_file.h has the same rules for the states that the sidecar receives.
"""
from __future__ import annotations

import ctypes
import errno
import functools
import os
import shutil
import sys
import tempfile

FOLDER_VARIABLE = "GRAPEVINE_STATE_FOLDER"
_LEAST_BYTES = 32 << 20
# ext4, XFS, and a container's overlay. Others are memory themselves, or may fail a write to space that was reserved,
# as network file systems, Btrfs and ZFS may. In a mapping, that kills the process.
_FILE_SYSTEMS = (0xEF53, 0x58465342, 0x794C7630)


def _is_suitable(folder: str) -> bool:
    found = (ctypes.c_long * 32)()  # a struct statfs, which begins with the type
    return (ctypes.CDLL(None).statfs(os.fsencode(folder), found) == 0 and found[0] in _FILE_SYSTEMS
            and os.access(folder, os.W_OK | os.X_OK))


def _candidates() -> list[str]:
    chosen = os.environ.get(FOLDER_VARIABLE)
    folders = [os.environ.get("TMPDIR", ""), "/tmp", "/var/tmp"] if chosen is None else [chosen]
    return [os.path.abspath(each) for each in folders if each]


def state_folder() -> str:
    """Empty if there is none."""
    return next(filter(_is_suitable, _candidates()), "")


@functools.cache
def _warn_once(cause: str) -> None:
    print(f"grapevine: the state for a checkpoint or another worker is kept in memory, because {cause}; set "
          f"{FOLDER_VARIABLE} to a folder on a local disk with enough space", file=sys.stderr, flush=True)


def state_file(size: int) -> int | None:
    """A file without a name that only its owner can read, with all its space reserved. None: use memory."""
    if size < _LEAST_BYTES or not (candidates := _candidates()):
        return None
    if not (folder := state_folder()):
        _warn_once(f"there is no writable folder on ext4, XFS or overlayfs at {' or '.join(candidates)}")
        return None
    try:
        # The checkpoint may go to the same disk, and Kubernetes evicts pods if less than a tenth is free.
        disk = shutil.disk_usage(folder)
        if disk.free < size + max(size, disk.total // 10):
            raise OSError(errno.ENOSPC, "the disk is too full")
        with tempfile.TemporaryFile(dir=folder, prefix="grapevine-") as file:
            os.posix_fallocate(file.fileno(), 0, size)
            return os.dup(file.fileno())
    except OSError as error:
        _warn_once(f"a temporary file cannot be made in {folder} ({error.strerror})")
        return None
