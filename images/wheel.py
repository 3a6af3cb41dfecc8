#!/usr/bin/env python3
"""Turns a wheel that was built on this machine into a manylinux wheel.

usage: images/wheel.py WHEEL FOLDER

Runs on the machine where `./dev wheel` built the programs. Its libraries determine the oldest supported system: a wheel
from Debian 12 needs glibc 2.34. The result has the files of WHEEL, and:

  grapevine_train.libs    the libraries that the programs need, added by auditwheel
  *.dist-info/licenses    the licence of each package that is bundled or compiled in
"""

import os
import pathlib
import re
import shutil
import struct
import subprocess
import sys
import tempfile
import zipfile
from typing import Any

from elftools.elf.elffile import ELFFile

import assemble

# The libraries that a manylinux wheel may expect on the system.
FROM_SYSTEM = re.compile(r"(/|ld-linux|lib(c|m|dl|rt|pthread|resolv|stdc\+\+|gcc_s|z)\.so)")
# g++ 12 refers to std::condition_variable::wait by a version that only its own libstdc++ has. The older version is
# in every libstdc++ and does the same.
NEW, OLD, ONLY = "GLIBCXX_3.4.30", "GLIBCXX_3.4.11", "_ZNSt18condition_variable4waitERSt11unique_lockISt5mutexE"


def versions_needed(elf: Any) -> dict[str, tuple[int, Any]]:
    """{version of a symbol: (offset of its record in the file, the record)}."""
    section = elf.get_section_by_name(".gnu.version_r")
    found: dict[str, tuple[int, Any]] = {}
    if section is None:
        return found
    need_at = section["sh_offset"]
    for need, records in section.iter_versions():
        at = need_at + need["vn_aux"]
        for record in records:
            found[record.name] = at, record
            at += record["vna_next"]
        need_at += need["vn_next"]
    return found


def symbols_with(elf: Any, record: Any) -> set[str]:
    versions = elf.get_section_by_name(".gnu.version")
    symbols = elf.get_section_by_name(".dynsym").iter_symbols()
    return {symbol.name for index, symbol in enumerate(symbols)
            if versions.get_symbol(index)["ndx"] == record["vna_other"]}


def relax(source: pathlib.Path, target: pathlib.Path) -> None:
    """If the file needs the version NEW for no other symbol than ONLY, writes a copy that needs OLD instead."""
    with open(source, "rb") as file:
        elf = ELFFile(file)
        needed = versions_needed(elf)
        if not {NEW, OLD} <= needed.keys() or symbols_with(elf, needed[NEW][1]) != {ONLY}:
            return
        at, _ = needed[NEW]
        _, old = needed[OLD]
        file.seek(0)
        content = bytearray(file.read())
    # Replaces the version's hash and name, and keeps the index by which the symbol table refers to it.
    struct.pack_into("<I", content, at, old["vna_hash"])
    struct.pack_into("<I", content, at + 8, old["vna_name"])
    target.write_bytes(content)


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
        tree, relaxed = pathlib.Path(scratch, "tree"), pathlib.Path(scratch, "libraries")
        relaxed.mkdir()
        with zipfile.ZipFile(wheel) as archive:
            archive.extractall(tree)
        libraries = {}
        for program in (tree / "grapevine/bin").iterdir():
            program.chmod(0o755)  # a zip file's modes are lost
            libraries.update(assemble.libraries_of(assemble.SOURCE / "build/release" / program.name))
            relax(program, program)
        bundled = {name: path for name, path in libraries.items() if not FROM_SYSTEM.match(name)}
        for name, path in bundled.items():
            relax(path, relaxed / name)
        place_licences(set(bundled.values()), next(tree.glob("*.dist-info")))
        # Its RECORD is out of date until auditwheel writes a new one.
        shutil.move(shutil.make_archive(f"{scratch}/wheel", "zip", tree), f"{scratch}/{wheel.name}")
        ended = subprocess.run(
            ["auditwheel", "repair", "--strip", "--only-plat", "--wheel-dir", folder, f"{scratch}/{wheel.name}"],
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
            env={**os.environ, "AUDITWHEEL_LD_LIBRARY_PATH": str(relaxed)})
        if ended.returncode != 0:
            sys.exit(ended.stdout)


if __name__ == "__main__":
    main()
