"""Runs in each pod: unpacks the folder, reports missing packages, and executes the job's command.

usage: python start.py COMMAND [ARGUMENT...]

This file is uploaded with the archive. The image's Python may be old and have no packages, not even Grapevine, so the
file needs only the standard library, and pip to check requirements.txt.
"""

from __future__ import annotations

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

ARCHIVE = "folder.tar.gz"
PREFIX = "grapevine submit: "  # marks a line that is the same in all pods; the terminal shows it once
_BAD_INPUT = 2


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


def unmet(path: str) -> Iterator[str]:
    """Describes the named requirements of a pip file that this Python does not meet."""
    # pip's dry run would stop at the first one, and fetch or build those that are URLs or folders.
    from pip._internal.exceptions import InstallationError
    from pip._internal.req.constructors import install_req_from_parsed_requirement
    from pip._internal.req.req_file import parse_requirements

    for line in parse_requirements(path, session=None):
        try:
            wanted = install_req_from_parsed_requirement(line)
            if wanted.name and not line.constraint and wanted.match_markers():
                version = importlib.metadata.version(wanted.name)
                if not wanted.specifier.contains(version, prereleases=True):
                    yield f"{wanted.name}{wanted.specifier} ({version} is installed)"
        except importlib.metadata.PackageNotFoundError:
            yield wanted.name
        except (InstallationError, ValueError):  # a folder that was not uploaded, or a version that cannot be compared
            continue


def _check_requirements() -> None:
    try:
        if missing := ", ".join(unmet("requirements.txt")):
            _say(f"these packages from requirements.txt are missing in the image: {missing}; submit does not "
                 "install packages, so if the script needs them, pass an --image that has them")
    except Exception as error:  # the image may have any version of pip, or none
        _say(f"requirements.txt is not checked, because the image's pip cannot read it: {error}".splitlines()[0])


def main() -> None:
    command = sys.argv[1:]
    _unpack()
    if os.path.isfile("requirements.txt"):
        _check_requirements()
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
