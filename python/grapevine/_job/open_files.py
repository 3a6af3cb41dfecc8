"""Makes descriptors and memory maps that a script already has continue in another file."""
from __future__ import annotations

import ctypes
import fcntl
import mmap
import os
from collections.abc import Mapping
from pathlib import Path

_MAP_FIXED = 0x10


def continue_in(path: str, file: int, appends: bool = True) -> None:
    """From now on, what is written to this descriptor goes to `path`: to its end, or to the present position."""
    flags = fcntl.fcntl(file, fcntl.F_GETFL) | os.O_APPEND * appends
    if os.path.samestat(os.fstat(file), os.stat(path)):  # it may hold a lock
        fcntl.fcntl(file, fcntl.F_SETFL, flags)
        return
    real = os.open(path, flags)
    os.lseek(real, os.lseek(file, 0, os.SEEK_CUR), os.SEEK_SET)
    os.dup2(real, file, os.get_inheritable(file))
    os.close(real)


def stop_appending(file: int) -> None:
    fcntl.fcntl(file, fcntl.F_SETFL, fcntl.fcntl(file, fcntl.F_GETFL) & ~os.O_APPEND)


def continue_writers(paths: Mapping[str, str]) -> None:
    """Whatever writes to a key of `paths` continues in its value. Readers stay where they are."""
    for name in os.listdir("/proc/self/fd"):
        path = paths.get(os.path.realpath(f"/proc/self/fd/{name}"))
        if path and os.path.isfile(path) and fcntl.fcntl(int(name), fcntl.F_GETFL) & os.O_ACCMODE != os.O_RDONLY:
            continue_in(path, int(name))
    for line in os.fsdecode(Path("/proc/self/maps").read_bytes()).splitlines():
        addresses, access, offset, *_, name = line.split(maxsplit=5)
        if access == "rw-s" and name in paths and os.path.isfile(paths[name]):
            begin, end = (int(each, 16) for each in addresses.split("-"))
            _map(paths[name], os.path.getsize(name), begin, end - begin, int(offset, 16))


def _map(path: str, least_size: int, address: int, length: int, offset: int) -> None:
    call = ctypes.CDLL(None, use_errno=True).mmap
    call.argtypes = [ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int, ctypes.c_int, ctypes.c_int, ctypes.c_long]
    call.restype = ctypes.c_void_p
    with open(path, "r+b") as file:
        if os.path.getsize(path) < least_size:
            file.truncate(least_size)
        if call(address, length, mmap.PROT_READ | mmap.PROT_WRITE, mmap.MAP_SHARED | _MAP_FIXED, file.fileno(),
                offset) != address:
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), path)
