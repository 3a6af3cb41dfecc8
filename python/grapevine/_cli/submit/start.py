"""Runs in each pod: unpacks the folder, reports missing packages, and executes the job's command.

usage: python start.py COMMAND [ARGUMENT...]

This file is uploaded with the archive. The image's Python may be old and have no packages, not even Grapevine, so the
file needs only the standard library.
"""

from __future__ import annotations

import importlib
import importlib.metadata
import importlib.util
import io
import itertools
import os
import re
import signal
import sys
import tarfile
from collections.abc import Iterator
from typing import Any

ARCHIVE = "folder.tar.gz"
PREFIX = "grapevine submit: "  # marks a line that is the same in all pods; the terminal shows it once
_BAD_INPUT = 2
_NAME = re.compile(r"([A-Za-z0-9][\w.-]*)\s*($|[\[(<>=!~;@])")


def is_python(program: str) -> bool:
    return re.fullmatch(r"python[\d.]*", os.path.basename(program)) is not None


def part_name(index: int) -> str:
    """The archive may be split into several files."""
    return f"{ARCHIVE}.{index}" if index else ARCHIVE


def _unpack() -> None:
    content = b""
    for index in itertools.count():
        path = os.path.join(os.path.dirname(__file__), part_name(index))
        if index and not os.path.exists(path):
            break
        with open(path, "rb") as part:
            content += part.read()
    with tarfile.open(fileobj=io.BytesIO(content)) as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)
        archive.extractall()


def _say(message: str) -> None:
    print(PREFIX + message, file=sys.stderr, flush=True)


def requirements(path: str, read: set[str]) -> Iterator[str]:
    """Yields the named requirements of a pip file and of the files it includes. Skips the files in `read`."""
    if not os.path.isfile(path) or os.path.realpath(path) in read:
        return
    read.add(os.path.realpath(path))
    with open(path, "rb") as file:
        content = file.read()
    text = content.decode("utf-16" if content[:2] in (b"\xff\xfe", b"\xfe\xff") else "utf-8-sig", "replace")
    for line in re.sub(r"\\\r?\n", "", re.sub(r"(?m)(^|[ \t])#.*", "", text)).splitlines():
        line = line.strip()
        if included := re.fullmatch(r"(?:-r|--requirement)[\s=]*(.+)", line):
            yield from requirements(os.path.join(os.path.dirname(path), included[1]), read)
            continue
        line = re.split(r"\s+--", line)[0]  # options, such as hashes
        if _NAME.match(line) and not line.endswith((".whl", ".zip", ".tar.gz")) or re.match(r"[\w.-]+ *@", line):
            yield line


def _parsed(line: str) -> Any:
    """Parses the requirement with `packaging`; returns None if the image lacks that library, or the line is invalid."""
    for module in ("packaging.requirements", "pip._vendor.packaging.requirements"):  # pip's copy is optional too
        try:
            return importlib.import_module(module).Requirement(line)
        except ImportError:
            continue
        except ValueError:
            break
    return None


def unmet(line: str) -> str | None:
    """Describes the requirement if this Python does not meet it."""
    name = re.split(r"[^\w.-]", line)[0]
    requirement = _parsed(line)
    if requirement is None and ";" in line:
        return None  # it may be for another system
    try:
        if requirement and requirement.marker and not requirement.marker.evaluate({"extra": ""}):
            return None
        version = importlib.metadata.version(name)
        if requirement is None or requirement.specifier.contains(version, prereleases=True):
            return None
    except importlib.metadata.PackageNotFoundError:
        return name
    except (ValueError, KeyError):  # a marker or a version that cannot be compared
        return None
    return f"{name}{requirement.specifier} ({version} is installed)"


def main() -> None:
    command = sys.argv[1:]
    _unpack()
    if missing := [each for each in map(unmet, requirements("requirements.txt", set())) if each]:
        _say(f"these packages from requirements.txt are missing in the image: {', '.join(missing)}; submit does not "
             "install packages, so if the script needs them, pass an --image that has them")
    if importlib.util.find_spec("grapevine") is None and not os.path.isdir("grapevine"):
        _say(f"the image's Python, {sys.executable}, cannot import grapevine; pass an --image in which "
             "Grapevine's wheel is installed")
        if is_python(command[0]):  # another command may start another Python
            sys.exit(_BAD_INPUT)
    for ignored_by_python in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(ignored_by_python, signal.SIG_DFL)
    try:
        os.execvp(command[0], command)
    except OSError as error:
        _say(f"{command[0]} cannot be started in the image: {error.strerror}")
        sys.exit(_BAD_INPUT)


if __name__ == "__main__":
    main()
