#!/usr/bin/env python3
"""Reads the archive of one image, as `docker save` and buildah write it.

usage: images/archive.py ARCHIVE FILE     prints a file of the image
"""

import json
import os
import sys
import tarfile
from collections.abc import Iterator
from typing import IO


class Archive:
    def __init__(self, path: str | os.PathLike[str]) -> None:
        self._outer = tarfile.open(path)
        (manifest,) = json.load(self._file("manifest.json"))
        self.tags = manifest["RepoTags"]
        self.config = json.load(self._file(manifest["Config"]))
        self._layers = manifest["Layers"]

    def _file(self, name: str) -> IO[bytes]:
        file = self._outer.extractfile(name)
        if file is None:
            raise FileNotFoundError(name)
        return file

    def layers(self) -> Iterator[tarfile.TarFile]:
        """Yields each layer as an open tar file, whether it is compressed or not."""
        for name in self._layers:
            with tarfile.open(fileobj=self._file(name)) as layer:
                yield layer

    def read(self, path: str) -> bytes:
        content = None
        for layer in self.layers():
            for member in layer:
                if member.name.removeprefix("./").strip("/") == path and (file := layer.extractfile(member)):
                    content = file.read()
        if content is None:
            raise FileNotFoundError(path)
        return content


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit("usage: images/archive.py ARCHIVE FILE")
    sys.stdout.buffer.write(Archive(sys.argv[1]).read(sys.argv[2]))
