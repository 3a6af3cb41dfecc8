"""Memory that processes share."""

from __future__ import annotations

import json
import mmap
import os


class Memory:
    """A file without a name that another process can map too. It stays mapped until nothing refers to `map`."""

    def __init__(self, file: int) -> None:
        """Takes ownership of the file."""
        self.file = file
        self.map = mmap.mmap(file, 0)

    @classmethod
    def make(cls, size: int, beginning: bytes = b"") -> Memory:
        file = os.memfd_create("grapevine", os.MFD_CLOEXEC | os.MFD_ALLOW_SEALING)
        os.ftruncate(file, size)
        memory = cls(file)
        memory.map[:len(beginning)] = beginning
        return memory

    def close(self) -> None:
        os.close(self.file)


def text(value: object) -> Memory:
    """Writes a value as JSON to shared memory, since it may be too long for a message."""
    data = json.dumps(value).encode()
    return Memory.make(len(data), data)
