#!/usr/bin/env python3
"""Assembles the root file system of an image: one program, its dependencies, and a bill of materials in SPDX.

usage: images/assemble.py PROGRAM FOLDER

Runs in the build stage of a Dockerfile, on Debian, after `./dev build` of exactly one preset. The image contains:

  usr/bin/PROGRAM                     stripped
  lib64 or lib, usr/lib/*-linux-gnu   the dynamic loader and the libraries that ldd lists, and those
                                      that cuDNN loads at run time; libc needs no plugin to look up
                                      users and hosts
  etc/passwd, group, nsswitch.conf    one unprivileged user; hosts from /etc/hosts and DNS
  etc/ssl/certs/ca-certificates.crt   and usr/lib/ssl/cert.pem, where OpenSSL looks for it
  usr/share/doc, common-licenses      the licence of each package that is in the image or compiled in
  usr/share/sbom/PROGRAM.spdx.json    those packages, and each of their files with its hashes

SOURCE_DATE_EPOCH is the creation time in the bill of materials.
"""

import datetime
import hashlib
import json
import os
import platform
import re
import shutil
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Any

SOURCE = Path(__file__).resolve().parent.parent
ONEDNN = Path.home() / ".cache/grapevine/onednn"
CUDA = Path.home() / ".cache/grapevine/cuda-13.5"  # many wheels, merged
LOADED_BY_CUDNN = ("libcudnn_*.so.9", "libnvrtc.so.13", "libnvrtc-builtins.so.13.*")
UPLOT = SOURCE / "operator/web/uplot"  # vendored
GCC = re.compile(r"/(c\+\+|lib/gcc)/|/lib(stdc\+\+|gcc_s|gomp)\.so")  # its headers and libraries
LIBRARIES = f"usr/lib/{platform.machine()}-linux-gnu"  # on the loader's default search path
CERTIFICATES = "etc/ssl/certs/ca-certificates.crt"

ETC = {
    "passwd": "grapevine:x:65532:65532::/:/nonexistent\n",
    "group": "grapevine:x:65532:\n",
    "nsswitch.conf": "passwd: files\ngroup: files\nhosts: files dns\n",
}


def output_of(*command: str | Path) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def place(source: str | Path, target: Path) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(source, target)  # follows symbolic links


def libraries_of(program: Path) -> dict[str, Path]:
    """The program's shared libraries: {name: path on this machine}."""
    found = {}
    for line in output_of("ldd", program).splitlines():
        words = line.split()
        if "not found" in line:
            sys.exit(f"{program}: {line.strip()}")
        path = next((word for word in words if word.startswith("/")), None)
        if path:  # linux-vdso has none
            found[words[0]] = Path(path)
    return found


def place_libraries(program: Path, root: Path) -> dict[str, Path]:
    """Copies the program's libraries; returns {path in the image: path on this machine}."""
    placed = {}
    libraries = libraries_of(program)
    if "libcudnn.so.9" in libraries:
        libraries.update({path.name: path for each in LOADED_BY_CUDNN for path in CUDA.glob(f"lib/{each}")})
    for name, path in libraries.items():
        target = name.lstrip("/") if name.startswith("/") else f"{LIBRARIES}/{name}"
        place(path, root / target)
        if path.is_relative_to(ONEDNN) or GCC.search(str(path)):
            subprocess.run(["strip", root / target], check=True)
        (root / target).chmod(0o755)
        placed[target] = path
    return placed


def headers_of(program: str, build: Path) -> set[Path]:
    """The third-party files that were compiled into the program."""
    needed = set(output_of("ninja", "-C", build, "--quiet", "-t", "inputs", program).split())
    headers = {path for path in map(Path, needed) if path.is_relative_to(UPLOT)}
    output = ""
    for line in output_of("ninja", "-C", build, "--quiet", "-t", "deps").splitlines():
        if not line.startswith(" "):
            output = line.split(":")[0]
        elif output in needed and line.strip().startswith("/"):
            headers.add(Path(line.strip()))
    return {header for header in headers if header.is_relative_to(UPLOT) or not header.is_relative_to(SOURCE)}


def owners_of(paths: set[Path]) -> dict[Path, str]:
    """{path: name of the package that owns it}."""
    onednn = {path for path in paths if path.is_relative_to(ONEDNN)}
    cuda = {path for path in paths if path.is_relative_to(CUDA)}
    uplot = {path for path in paths if path.is_relative_to(UPLOT)}
    gcc = {path for path in paths - cuda if GCC.search(str(path))}
    wheels = wheels_of_cuda() if cuda else {}
    return {**dict.fromkeys(onednn, "onednn"), **dict.fromkeys(uplot, "uplot"), **dict.fromkeys(gcc, "gcc"),
            **{path: wheels[str(path.resolve().relative_to(CUDA.resolve()))] for path in cuda},
            **packages_of(paths - onednn - cuda - uplot - gcc)}


def wheels_of_cuda() -> dict[str, str]:
    """{path below CUDA: name of the wheel that contains it}."""
    found = {}
    for record in CUDA.glob("share/doc/*/RECORD"):
        for line in record.read_text().splitlines():
            name = re.sub(r"^nvidia/[^/]*/", "", line.split(",")[0])
            found[name] = record.parent.name
    return found


def packages_of(paths: set[Path]) -> dict[Path, str]:
    """{path: name of the Debian package that owns it}."""
    spellings = {}  # dpkg may list a file of /usr/lib under /lib
    for path in paths:
        real = os.path.realpath(path)
        spellings[real] = spellings[real.removeprefix("/usr")] = path
    owners = {}
    names = sorted(spellings)
    for begin in range(0, len(names), 500):
        found = subprocess.run(["dpkg-query", "-S", *names[begin:begin + 500]], text=True,
                               stdout=subprocess.PIPE, stderr=subprocess.DEVNULL).stdout
        for line in found.splitlines():
            package, name = line.split(": ", 1)
            if name in spellings:
                owners[spellings[name]] = package.split(",")[0].split(":")[0]
    unknown = sorted(str(path) for path in paths if path not in owners)
    if unknown:
        sys.exit(f"no package owns {', '.join(unknown)}")
    return owners


def spdx_id(kind: str, name: str) -> str:
    return f"SPDXRef-{kind}-" + re.sub(r"[^A-Za-z0-9.-]", "-", name)


def package_entry(name: str, version: str, supplier: str, licence: str, locator: str, **more: Any) -> dict[str, Any]:
    return {
        "name": name,
        "SPDXID": spdx_id("Package", name),
        "versionInfo": version,
        "supplier": supplier,
        "downloadLocation": "NOASSERTION",
        "filesAnalyzed": False,
        "licenseConcluded": "NOASSERTION",
        "licenseDeclared": licence,
        "licenseComments": f"usr/share/doc/{name} in the image",
        "copyrightText": "NOASSERTION",
        "externalRefs": [{"referenceCategory": "PACKAGE-MANAGER", "referenceType": "purl",
                          "referenceLocator": locator}],
        **more,
    }


def match_of(pattern: str, text: str) -> re.Match[str]:
    match = re.search(pattern, text)
    if match is None:
        sys.exit(f"no match for {pattern}")
    return match


def debian_entry(name: str) -> dict[str, Any]:
    version, architecture, homepage, maintainer, source = output_of(
        "dpkg-query", "-W", "-f",
        "${Version}\n${Architecture}\n${Homepage}\n${Maintainer}\n"
        "${source:Package} ${source:Version}\n", name).splitlines()[:5]
    email = re.search(r"^(.*?)\s*<(.*)>$", maintainer)
    supplier = f"{email[1]} ({email[2]})" if email else maintainer
    quoted = version.replace("+", "%2B").replace(":", "%3A").replace("~", "%7E")
    more = {"homepage": homepage} if homepage else {}
    return package_entry(
        name, version, f"Organization: {supplier}", "NOASSERTION",
        f"pkg:deb/debian/{name.replace('+', '%2B')}@{quoted}?arch={architecture}&distro=debian-12",
        sourceInfo=f"built from the Debian source package {source}", **more)


def onednn_entry() -> dict[str, Any]:
    version = match_of(r'PACKAGE_VERSION "(.*?)"',
                       (ONEDNN / "lib/cmake/dnnl/dnnl-config-version.cmake").read_text())[1]
    homepage = "https://github.com/oneapi-src/oneDNN"
    source = ONEDNN / "share/doc/onednn/source"  # exists only if `dev` built it
    if source.exists():
        url, sha256 = source.read_text().split()
        return package_entry(
            "onednn", version, "Organization: Intel Corporation", "Apache-2.0", f"pkg:generic/onednn@{version}",
            homepage=homepage, downloadLocation=url,
            checksums=[{"algorithm": "SHA256", "checksumValue": sha256}],
            sourceInfo="built from Debian's source archive with this hash; its library is stripped")
    wheel = match_of(r"onednn-cpu-gomp==(\S+) --hash=sha256:(\S+)", (SOURCE / "dev").read_text())
    return package_entry(
        "onednn", version, "Organization: Intel Corporation", "Apache-2.0",
        f"pkg:pypi/onednn-cpu-gomp@{wheel[1]}",
        homepage=homepage,
        checksums=[{"algorithm": "SHA256", "checksumValue": wheel[2]}],
        sourceInfo="the wheel from PyPI with this hash; its library is stripped")


def gcc_entry() -> dict[str, Any]:
    version = output_of("g++", "-dumpfullversion").strip()
    return package_entry(
        "gcc", version, "Organization: Free Software Foundation", "GPL-3.0-or-later WITH GCC-exception-3.1",
        f"pkg:generic/gcc@{version}", homepage="https://gcc.gnu.org",
        sourceInfo=f"the headers and the stripped libraries of {output_of('g++', '--version').splitlines()[0]}")


def uplot_entry() -> dict[str, Any]:
    script = UPLOT / "uPlot.iife.min.js"
    version = match_of(r"\(v(.*?)\)", script.read_text())[1]
    return package_entry(
        "uplot", version, "Organization: Leon Sorokin", "MIT", f"pkg:npm/uplot@{version}",
        homepage="https://github.com/leeoniya/uPlot",
        checksums=[{"algorithm": "SHA256", "checksumValue": hashlib.sha256(script.read_bytes()).hexdigest()}],
        sourceInfo="the file dist/uPlot.iife.min.js with this hash, from the package of npm")


def wheel_entry(name: str) -> dict[str, Any]:
    """The entry for one of CUDA's wheels."""
    fields = dict(line.split(": ", 1) for line in
                  (CUDA / "share/doc" / name / "METADATA").read_text().split("\n\n")[0].splitlines()
                  if re.match(r"[\w-]+: ", line))
    wheel = match_of(rf"{name}==(\S+) --hash=sha256:(\S+)", (SOURCE / "dev").read_text())
    return package_entry(
        name, fields["Version"], "Organization: NVIDIA Corporation", "NOASSERTION",
        f"pkg:pypi/{name}@{wheel[1]}",
        checksums=[{"algorithm": "SHA256", "checksumValue": wheel[2]}],
        sourceInfo="the wheel from PyPI with this hash")


def entry_of(name: str) -> dict[str, Any]:
    if entry := {"gcc": gcc_entry, "onednn": onednn_entry, "uplot": uplot_entry}.get(name):
        return entry()
    return wheel_entry(name) if (CUDA / "share/doc" / name).exists() else debian_entry(name)


def place_licences(packages: Iterable[str], doc: Path, common: Path) -> None:
    """Copies each package's licence into its folder below `doc`, and the shared licence texts into `common`."""
    place(SOURCE / "LICENSE", doc / "grapevine/copyright")
    for name in packages:
        if name == "onednn":
            for file in ("LICENSE", "THIRD-PARTY-PROGRAMS"):
                place(ONEDNN / "share/doc/onednn" / file, doc / name / file)
            continue
        if name == "uplot":
            place(UPLOT / "LICENSE", doc / name / "LICENSE")
            continue
        if (CUDA / "share/doc" / name).exists():
            for path in (CUDA / "share/doc" / name).rglob("*"):
                if path.name.lower().startswith("license") and path.is_file():
                    place(path, doc / name / "LICENSE")
            continue
        copyright_file = Path("/usr/share/doc", "libstdc++6" if name == "gcc" else name, "copyright")
        place(copyright_file, doc / name / "copyright")
        for licence in re.findall(r"common-licenses/([A-Za-z0-9.+-]*[A-Za-z0-9+])",
                                  copyright_file.read_text(errors="replace")):
            text = Path("/usr/share/common-licenses") / licence
            if text.exists():
                place(text, common / licence)


def file_entry(root: Path, path: str) -> dict[str, Any]:
    content = (root / path).read_bytes()
    return {
        "fileName": f"./{path}",
        "SPDXID": spdx_id("File", path),
        "fileTypes": ["TEXT" if path == CERTIFICATES else "BINARY"],
        "checksums": [{"algorithm": name, "checksumValue": hashlib.new(name, content).hexdigest()}
                      for name in ("SHA1", "SHA256")],
        "licenseConcluded": "NOASSERTION",
        "licenseInfoInFiles": ["NOASSERTION"],
        "copyrightText": "NOASSERTION",
    }


def verification_code(files: list[dict[str, Any]]) -> str:
    """SPDX's package verification code: the hash of the files' hashes."""
    hashes = sorted(file["checksums"][0]["checksumValue"] for file in files)
    return hashlib.sha1("".join(hashes).encode()).hexdigest()


def document(program: str, root: Path, owners: dict[str, str], compiled_in: set[str]) -> dict[str, Any]:
    """`owners` is {path in the image: package}; `compiled_in` names the packages whose headers were used."""
    version = match_of(r"project\(grapevine VERSION (\S+)", (SOURCE / "CMakeLists.txt").read_text())[1]
    files = [file_entry(root, path) for path in [f"usr/bin/{program}", *sorted(owners)]]
    own = package_entry(program, version, "Organization: Grapevine", "Apache-2.0",
                        f"pkg:generic/{program}@{version}",
                        licenseComments="usr/share/doc/grapevine in the image",
                        filesAnalyzed=True, licenseInfoFromFiles=["NOASSERTION"],
                        packageVerificationCode={
                            "packageVerificationCodeValue": verification_code(files)})
    packages = sorted(set(owners.values()) | compiled_in)
    relations = [("SPDXRef-DOCUMENT", "DESCRIBES", own["SPDXID"])]
    relations += [(own["SPDXID"], "CONTAINS", file["SPDXID"]) for file in files]
    for name in packages:
        if name in owners.values():
            relations.append((own["SPDXID"], "DEPENDS_ON", spdx_id("Package", name)))
        if name in compiled_in:
            relations.append((spdx_id("Package", name), "BUILD_DEPENDENCY_OF", own["SPDXID"]))
    for path, name in sorted(owners.items()):
        relations.append((spdx_id("File", path), "EXPANDED_FROM_ARCHIVE", spdx_id("Package", name)))
    content = {
        "packages": [own] + [entry_of(name) for name in packages],
        "files": files,
        "relationships": [{"spdxElementId": a, "relationshipType": kind, "relatedSpdxElement": b}
                          for a, kind, b in relations],
    }
    made = datetime.datetime.fromtimestamp(int(os.environ["SOURCE_DATE_EPOCH"]),
                                           datetime.UTC)
    digest = hashlib.sha256(json.dumps(content).encode()).hexdigest()
    return {
        "spdxVersion": "SPDX-2.3",
        "dataLicense": "CC0-1.0",
        "SPDXID": "SPDXRef-DOCUMENT",
        "name": f"{program}-{version}",
        "documentNamespace": f"https://grapevine.dev/spdx/{program}-{version}-{digest}",
        "creationInfo": {"created": made.strftime("%Y-%m-%dT%H:%M:%SZ"),
                         "creators": ["Tool: grapevine-images-assemble"]},
        **content,
    }


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit("usage: images/assemble.py PROGRAM FOLDER")
    program, root = sys.argv[1], Path(sys.argv[2])
    build = next((SOURCE / "build").glob("*/preset")).parent
    os.umask(0o022)
    subprocess.run(["cmake", "--install", build, "--component", program, "--strip",
                    "--prefix", root / "usr"], check=True, stdout=subprocess.DEVNULL)
    for name, text in ETC.items():
        (root / "etc").mkdir(exist_ok=True)
        (root / "etc" / name).write_text(text)
    place("/" + CERTIFICATES, root / CERTIFICATES)
    (root / "usr/lib/ssl").mkdir(parents=True)
    (root / "usr/lib/ssl/cert.pem").symlink_to("/" + CERTIFICATES)

    libraries = place_libraries(build / program, root)
    packages = owners_of(set(libraries.values()))
    owners = {target: packages[path] for target, path in libraries.items()}
    owners[CERTIFICATES] = "ca-certificates"
    compiled_in = set(owners_of(headers_of(program, build)).values())

    place_licences(sorted(set(owners.values()) | compiled_in), root / "usr/share/doc",
                   root / "usr/share/common-licenses")
    sbom = root / f"usr/share/sbom/{program}.spdx.json"
    sbom.parent.mkdir(parents=True)
    sbom.write_text(json.dumps(document(program, root, owners, compiled_in), indent=1) + "\n")


if __name__ == "__main__":
    main()
