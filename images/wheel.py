#!/usr/bin/env python3
"""Turns a wheel that was built on this machine into a manylinux wheel.

usage: images/wheel.py WHEEL FOLDER

Runs on the machine where `./dev wheel` built the programs. Its libraries determine the oldest supported system: a wheel
from Debian 12 needs glibc 2.34. The result has the files of WHEEL, and:

  grapevine/lib           all libraries that the programs need, except glibc and zlib
  *.dist-info/licenses    the licence of each package that is bundled or compiled in

auditwheel cannot do this: it never bundles libstdc++, and the programs need a newer one than most systems have.
"""

import pathlib
import platform
import re
import shutil
import sys
import tempfile
import zipfile

import assemble

# The libraries that a manylinux wheel may expect on the system.
FROM_SYSTEM = re.compile(r"(/|ld-linux|lib(c|m|mvec|dl|rt|pthread|resolv|z)\.so)")


def glibc_needed_by(files: list[pathlib.Path]) -> int:
    """The minor version."""
    versions = assemble.output_of("readelf", "--version-info", *files)
    return max(map(int, re.findall(r"Name: GLIBC_2\.(\d+)", versions)))


def place_licences(libraries: set[pathlib.Path], info: pathlib.Path) -> None:
    build = assemble.SOURCE / "build/release"
    compiled_in = set().union(*(assemble.headers_of(name, build) for name in ("grapevine", "grapevine-worker")))
    packages = set(assemble.owners_of(compiled_in | libraries).values())
    assemble.place_licences(sorted(packages), info / "licenses", info / "licenses/common-licenses")


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit("usage: images/wheel.py WHEEL FOLDER")
    wheel, folder = map(pathlib.Path, sys.argv[1:])
    with tempfile.TemporaryDirectory() as scratch:
        tree = pathlib.Path(scratch)
        with zipfile.ZipFile(wheel) as archive:
            archive.extractall(tree)
        programs = list(tree.glob("grapevine/bin/*"))
        bundled: dict[str, pathlib.Path] = {}
        for program in programs:
            program.chmod(0o755)  # a zip file's modes are lost
            libraries = assemble.libraries_of(assemble.SOURCE / "build/release" / program.name)
            bundled |= {name: path for name, path in libraries.items() if not FROM_SYSTEM.match(name)}
        for name, path in bundled.items():
            if not (target := tree / "grapevine/lib" / name).exists():
                shutil.copyfile(path, target)
                assemble.output_of("patchelf", "--force-rpath", "--set-rpath", "$ORIGIN", target)
        info = next(tree.glob("*.dist-info"))
        place_licences(set(bundled.values()), info)
        glibc = glibc_needed_by([*programs, *tree.glob("grapevine/lib/*")])
        tag = f"Tag: py3-none-manylinux_2_{glibc}_{platform.machine()}"
        (info / "WHEEL").write_text(re.sub("Tag: .*", tag, (info / "WHEEL").read_text()))
        folder.mkdir(exist_ok=True)
        assemble.output_of("wheel", "pack", "--dest-dir", folder, tree)


if __name__ == "__main__":
    main()
