"""Packs a folder into a tar.gz, without secrets and files that git ignores."""
from __future__ import annotations

import collections
import dataclasses
import fnmatch
import gzip
import io
import os
import pathlib
import re
import subprocess
import tarfile
import tempfile
from collections.abc import Iterator

from .manifests import HEADER
from .terminal import Problem, size

_SECRET_NAMES = (".env", ".env.*", "*.env", ".envrc", ".netrc", ".pypirc", ".npmrc", ".git-credentials", ".ssh",
                 ".gnupg", ".aws", ".azure", ".kube", ".docker", "kubeconfig", "*.kubeconfig", "credentials.json",
                 "kaggle.json", "id_rsa", "id_dsa", "id_ecdsa", "id_ed25519", "*.key", "*.p12", "*.pfx", "*.ppk",
                 "*.jks", ".grapevine")
_SECRET_CONTENT = re.compile(
    rb"-----BEGIN [A-Z ]*PRIVATE KEY( BLOCK)?-----(\s|\\[rn])+[A-Za-z0-9]"  # also as a string in JSON
    rb"|LS0tLS1CRUdJTiB(QUklWQVRF|FQyBQUklWQVRF|SU0EgUFJJVkFU)[A-Za-z0-9+/]{40}"  # in base64, as in a Secret
    rb"|(--token[ =]|GRAPEVINE_JOIN_TOKEN=|\A(?=\w+\s*\Z))[\"']?"  # a run's token: in a command, or the whole file
    rb"(?![0-9a-f]{32})[0-9a-hjkmnp-tv-z]{32}\b"  # not a checksum
    rb"|client-key-data\"?: *\"?[A-Za-z0-9+/]{40}"  # a kubeconfig
    rb"|\b(hf_[A-Za-z0-9]{34}|gh[pousr]_[A-Za-z0-9]{36}|github_pat_\w{82}"  # Hugging Face, GitHub
    rb"|A[KS]IA[A-Z0-9]{16})\b")  # AWS
_UID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_FIXED_TIME = 946684800  # the year 2000; not 0, because tools that write zip files reject times before 1980
_MAX_FILE_BYTES = 64 * 2**20  # a larger file is not read, since it is unlikely to fit


@dataclasses.dataclass(frozen=True)
class Packed:
    archive: bytes
    names: list[str]  # files and links
    left_out: dict[str, str]  # path: reason; does not list files that git ignores


def _git(folder: pathlib.Path, *arguments: str) -> subprocess.CompletedProcess[bytes]:
    # Inside a git hook, these variables would select another repository.
    environment = {name: value for name, value in os.environ.items()
                   if name not in ("GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE")}
    try:
        return subprocess.run(["git", *arguments], cwd=folder, env={**environment, "LC_ALL": "C"}, capture_output=True)
    except FileNotFoundError:
        raise Problem("packing the folder needs git to apply .gitignore; install git") from None


def _follows_repository(folder: pathlib.Path) -> bool:
    """Whether the folder is a repository, or in one that does not ignore all of it."""
    below = _git(folder, "rev-parse", "--show-prefix")
    if below.returncode != 0 and b"not a git repository" not in below.stderr:  # its ignore rules must still apply
        raise Problem(f"git cannot read the repository of {folder}: {below.stderr.decode(errors='replace').strip()}")
    return below.returncode == 0 and (
        not below.stdout.strip() or _git(folder, "check-ignore", "--quiet", str(folder)).returncode != 0)


def _not_ignored(folder: pathlib.Path) -> Iterator[str]:
    """The files and links that git tracks or would add, including those of nested repositories."""
    listing = ("ls-files", "-z", "--cached", "--others", "--exclude-standard")
    if _follows_repository(folder):
        listed = _git(folder, *listing)
    else:
        with tempfile.TemporaryDirectory() as empty:
            _git(folder, "init", "--quiet", "--bare", empty)
            listed = _git(folder, f"--git-dir={empty}", "--work-tree=.", *listing)
    if listed.returncode != 0:
        raise Problem(f"git cannot list the files of {folder}: {listed.stderr.decode(errors='replace').strip()}")
    for name in {os.fsdecode(each).rstrip("/") for each in listed.stdout.split(b"\0") if each} - {"."}:
        path = folder / name
        if path.is_symlink() or path.is_file():
            yield name
        elif (path / ".git").exists():
            yield f"{name}/.git"
            yield from (f"{name}/{inner}" for inner in _not_ignored(path))


def _exclusion_by_name(name: str) -> str | None:
    if name == ".git":
        return "git history"
    return "may contain secrets" if any(fnmatch.fnmatchcase(name.lower(), each) for each in _SECRET_NAMES) else None


def _is_run_folder(path: pathlib.Path) -> bool:
    """Whether `grapevine run` keeps a job's files here. Other programs name folders by UIDs too."""
    if os.path.exists(path / "logs/grapevine.log") and os.path.exists(path / ".lock"):
        return True
    return _UID.fullmatch(path.name) is not None and (
        path.parent.name == "checkpoints"
        or any(os.path.exists(path / each) for each in (".lock", "machines.json", "logs/grapevine.log")))


def _exclusion(folder: pathlib.Path, name: str) -> str | None:
    """Returns why the file or folder is left out regardless of its content, or None."""
    path = folder / name
    if _is_run_folder(path):
        return "written by grapevine run"
    if os.path.exists(path / "pyvenv.cfg") or os.path.exists(path / "conda-meta"):
        return "a Python environment"
    return _exclusion_by_name(path.name)


def _choose(folder: pathlib.Path, left_out: dict[str, str]) -> Iterator[str]:
    reasons: dict[str, str | None] = {}
    for name in sorted(_not_ignored(folder)):
        parts = name.split("/")
        if "__pycache__" in parts:
            continue
        for depth in range(1, len(parts) + 1):
            path = "/".join(parts[:depth])
            if path not in reasons:
                reasons[path] = _exclusion(folder, path)
            if reason := reasons[path]:
                left_out[path] = reason
                break
            if depth < len(parts) and (folder / path).is_symlink():
                break  # git tracks files in a folder that has become a link
        else:
            yield name


def _too_large(folder: pathlib.Path, files: list[str], max_bytes: int) -> Problem:
    sizes: collections.Counter[str] = collections.Counter()
    for name in files:
        top, slash, _ = name.partition("/")
        sizes[top + slash] += (folder / name).stat().st_size
    largest = ", ".join(f"{name} ({size(count)})" for name, count in sizes.most_common(5))
    return Problem(
        f"{folder} is too large: it must compress to at most {size(max_bytes)} to fit into a Secret. "
        f"Its largest entries are {largest}.\n"
        "  Add files that the job does not need to .gitignore (and git rm --cached them), and keep data on a volume.\n"
        "  Or provide the code in another way, and submit from an empty folder:\n"
        "    in an image:  grapevine submit --template NAME --image IMAGE -- python /app/train.py\n"
        "    on a volume:  grapevine submit --template NAME -- python /VOLUME/train.py")


def _link(folder: pathlib.Path, name: str, packed: set[str]) -> tarfile.TarInfo | None:
    """A relative link to the final target; None if that is not among the `packed` files and folders."""
    path = folder / name
    target = os.path.realpath(path)
    if os.path.relpath(target, folder) not in packed:
        return None
    entry = tarfile.TarInfo(name)
    entry.type, entry.linkname = tarfile.SYMTYPE, os.path.relpath(target, path.parent)
    return entry


def pack(folder: pathlib.Path, max_bytes: int, reproducible: bool = False, output: os.stat_result | None = None
         ) -> Packed:
    """Raises a Problem if the archive would have more than `max_bytes`.

    A `reproducible` archive does not keep the files' times. `output` is a file that this process is writing.
    """
    folder = folder.resolve()
    if _is_run_folder(folder) or ".grapevine" in folder.parts[-2:]:
        raise Problem(f"{folder} has private files of grapevine run; submit from another folder")
    # These are reported even if git ignores them, since a script may rely on them.
    left_out = {name: reason for name in os.listdir(folder) if (reason := _exclusion_by_name(name))}
    chosen = list(_choose(folder, left_out))
    links = {name for name in chosen if (folder / name).is_symlink()}
    files = [name for name in chosen if name not in links]
    names = []
    buffer = io.BytesIO()
    with gzip.GzipFile(fileobj=buffer, mode="wb", mtime=0) as zipped, tarfile.open(fileobj=zipped, mode="w") as archive:
        for name in files:
            status = (folder / name).stat()
            if status.st_size > _MAX_FILE_BYTES or buffer.tell() > max_bytes:
                raise _too_large(folder, files, max_bytes)
            try:
                content = (folder / name).read_bytes()
            except OSError as error:
                raise Problem(f"{name} cannot be read: {error.strerror}; fix that, or add it to "
                              ".gitignore") from None
            if content.startswith(HEADER.encode()) or output and os.path.samestat(status, output):
                left_out[name] = "output of --dry-run"
                continue
            is_head_state = os.path.basename(name).startswith("machines.json") and b'"token"' in content
            if is_head_state or _SECRET_CONTENT.search(content):
                left_out[name] = "contains a key or a token"
                continue
            entry = tarfile.TarInfo(name)
            entry.size, entry.mtime = len(content), _FIXED_TIME if reproducible else int(status.st_mtime)
            entry.mode = 0o755 if status.st_mode & 0o100 else 0o644
            archive.addfile(entry, io.BytesIO(content))
            names.append(name)
        targets = {*names, *(str(parent) for name in names for parent in pathlib.PurePosixPath(name).parents)}
        for name in sorted(links):
            if link := _link(folder, name, targets):
                archive.addfile(link)
                names.append(name)
            else:
                left_out[name] = "links to a file that is not packed"
    if buffer.tell() > max_bytes:
        raise _too_large(folder, files, max_bytes)
    return Packed(buffer.getvalue(), names, dict(sorted(left_out.items())))


def check_script(folder: pathlib.Path, packed: Packed, script: str) -> None:
    """Raises a Problem if the pods would not find the script. An absolute path refers to the image or a volume."""
    if os.path.isabs(script):
        return
    name = os.path.normpath(script)
    target = os.path.relpath(os.path.realpath(folder / name), folder.resolve())
    for path, reason in packed.left_out.items():
        if f"{name}/".startswith(f"{path}/"):
            raise Problem(f"{script} is not packed ({path}: {reason}); the job cannot run without it")
    if target in packed.names and not name.startswith("../"):
        return
    if not (folder / name).exists():
        raise Problem(f"there is no {script} in {folder}; a script in the image or on a volume needs an absolute path")
    if name.startswith("../"):
        raise Problem(f"{script} is outside the packed folder {folder}; submit from a folder that contains it")
    raise Problem(f"{script} is not packed, because git ignores it; git check-ignore -v {script} shows the rule")
