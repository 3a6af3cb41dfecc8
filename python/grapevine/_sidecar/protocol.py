"""Messages on a Unix socket: JSON with a "kind", and files with it. worker/script/script_link.h lists the worker's."""

from __future__ import annotations

import array
import contextlib
import json
import socket
import sys
from collections.abc import Sequence
from typing import Any

from .._errors import Error

Message = dict[str, Any]

_MOST_BYTES = 64 << 10  # of one message; as in worker/script/script_link.h
_ONE_FILE = socket.CMSG_LEN(array.array("i").itemsize)


def send(to: socket.socket, message: Message, files: Sequence[int] = ()) -> None:
    """If the other end is gone, the next `read` tells."""
    data = json.dumps(message).encode()
    if len(data) > _MOST_BYTES:
        raise Error(f"{message['kind']}: {len(data)} bytes are too many for grapevine-worker")
    rights = [(socket.SOL_SOCKET, socket.SCM_RIGHTS, array.array("i", files))] if files else []
    with contextlib.suppress(OSError):
        to.sendmsg([data], rights)


def read(source: socket.socket, wait: bool = True) -> Message | None:
    """The next message, with its "file" if it has one. None if there is none yet. EOFError: the other end is gone."""
    try:
        data, rights, _, _ = source.recvmsg(_MOST_BYTES, _ONE_FILE, 0 if wait else socket.MSG_DONTWAIT)
    except BlockingIOError:
        return None
    except ConnectionResetError:  # raised once, before the messages that are left
        return read(source, wait)
    if not data:
        raise EOFError
    message: Message = json.loads(data)
    for _, _, file in rights:
        message["file"] = int.from_bytes(file, sys.byteorder)
    return message
