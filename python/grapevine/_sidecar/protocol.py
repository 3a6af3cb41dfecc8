"""Messages on a Unix socket: JSON with a "kind", and perhaps a file. worker/script/script_link.h lists them."""
from __future__ import annotations

import array
import contextlib
import ctypes
import json
import mmap
import os
import select
import socket
import struct
import sys
import zlib
from collections.abc import Callable, Sequence
from typing import Any

from .._types import Error
from .state_file import state_file

Message = dict[str, Any]

MOST_DRAWS = 16  # batches whose samples fit into the shared buffer; kMostDraws in worker/script/script_model.h
MOST_METRICS = 50  # of a job's result; kMostMetrics in operator/coordinator/job_ending.cc
MOST_CHIEF_STATE = 16 << 10  # characters; kLongestChiefState in operator/coordinator/job_broadcast.cc
BUFFER_COPIES = 1 << 52  # their first number, as kBuffers of worker/script/script_states.h
MOST_RANKS = 256  # whose activity is watched; kMostRanks in worker/script/script_activity.h
_MOST_BYTES = 64 << 10  # of one message; kMostBytes in worker/script/script_link.h
_MFD_CLOEXEC, _MFD_ALLOW_SEALING = 1, 2
_ONE_FILE = socket.CMSG_LEN(array.array("i").itemsize)


def memory_file(name: str) -> int:
    """Makes a file that has no path and can be sealed. conda's Python has no `os.memfd_create`."""
    file: int = ctypes.CDLL(None, use_errno=True).memfd_create(name.encode(), _MFD_CLOEXEC | _MFD_ALLOW_SEALING)
    if file < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return file


class Memory:
    """A file without a name that another process can map too. It stays mapped until nothing refers to `map`."""

    def __init__(self, file: int) -> None:
        """Takes ownership of the file."""
        self.file = file
        self.map = mmap.mmap(file, 0)

    @classmethod
    def make(cls, size: int, beginning: bytes = b"", is_state: bool = False) -> Memory:
        """`is_state`: it may be on a disk."""
        if not is_state or (file := state_file(size)) is None:
            file = memory_file("grapevine")
            os.ftruncate(file, size)
        memory = cls(file)
        memory.map[:len(beginning)] = beginning
        return memory

    def close(self) -> None:
        os.close(self.file)


def send(to: socket.socket, message: Message, files: Sequence[int] = ()) -> None:
    """If the other end is gone, the next `read` raises."""
    data = json.dumps(message).encode()
    if len(data) > _MOST_BYTES:
        raise Error(f"the message {message['kind']!r} must have at most {_MOST_BYTES} bytes, got {len(data)}")
    rights = [(socket.SOL_SOCKET, socket.SCM_RIGHTS, array.array("i", files))] if files else []
    with contextlib.suppress(OSError):
        to.sendmsg([data], rights)


def pod_address(purpose: str) -> str:
    """For a socket between the processes of one worker. In Linux's abstract namespace, so it needs no folder."""
    pod = "/".join(os.environ.get(f"GRAPEVINE_{name}", "") for name in ("HUB", "NAMESPACE", "POD", "POD_UID"))
    return f"\0grapevine-{purpose}-{os.getuid()}-{zlib.crc32(pod.encode()):08x}"


def _credentials(end: socket.socket) -> tuple[int, ...]:
    return struct.unpack("iII", end.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, struct.calcsize("iII")))


def peer_pid(end: socket.socket) -> int:
    return _credentials(end)[0]


def is_of_this_user(end: socket.socket) -> bool:
    """Any user of the node can reach an abstract address."""
    return _credentials(end)[1] == os.geteuid()


def close_in_children(end: socket.socket) -> socket.socket:
    """A forked process, such as a loader's, would keep the socket open after this one has died."""
    os.register_at_fork(after_in_child=end.close)
    return end


def readable(source: socket.socket, seconds: float) -> bool:
    poller = select.poll()
    poller.register(source, select.POLLIN)
    return bool(poller.poll(1000 * seconds))


def read(source: socket.socket, gone: Callable[[], Error]) -> Message:
    """Waits for the next message, with its "file" if it has one. Raises `gone()` if the other end is closed."""
    try:
        data, rights, _, _ = source.recvmsg(_MOST_BYTES, _ONE_FILE)
    except ConnectionResetError:  # raised once, before the messages that are left
        return read(source, gone)
    if not data:
        raise gone()
    message: Message = json.loads(data)
    for _, _, file in rights:
        message["file"] = int.from_bytes(file, sys.byteorder)
    return message
