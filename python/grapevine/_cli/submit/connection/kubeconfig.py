"""Finds one context in kubeconfig files. The client's own merging lets the last current-context win, not the first."""
from __future__ import annotations

import dataclasses
import os
import pathlib

from .. import yaml_text
from ..job import Object, at
from ..terminal import Problem, listed

SERVICE_ACCOUNT = pathlib.Path("/var/run/secrets/kubernetes.io/serviceaccount")
_PATHS = ("certificate-authority", "client-certificate", "client-key", "tokenFile")
# The client checks no types: for it, "false" turns off the checks of certificates.
_TYPES = {"true or false": (bool, ["insecure-skip-tls-verify"]), "a list": (list, ["as-groups"]),
          "a mapping": (dict, ["exec", "auth-provider", "as-user-extra"]),
          "a string": (str, [*_PATHS, "server", "token", "namespace", "cluster", "user"])}


class Entry:
    """A cluster, user or context. `fields` has no empty values, and its paths are absolute."""

    def __init__(self, file: str, where: str, fields: Object) -> None:
        self.file, self.source = file, f"{file}: {where}"
        self.fields = {name: value for name, value in fields.items() if value not in (None, "")}
        for allowed, (kind, names) in _TYPES.items():
            for name in self.fields.keys() & names:
                if not isinstance(self.fields[name], kind):
                    raise self.wrong(name, allowed)
        self.fields |= {name: self.path(self.fields[name]) for name in _PATHS if name in self.fields}

    def path(self, name: str) -> str:
        return os.path.join(os.path.dirname(self.file), name)

    def wrong(self, name: str, allowed: str) -> Problem:
        return Problem(f"{self.source}.{name} must be {allowed}")


@dataclasses.dataclass(frozen=True)
class Context:
    name: str  # empty for a pod's service account
    namespace: str
    cluster: Entry
    user: Entry
    missing_user: str = ""  # a warning, if the context names a user that no file defines


def read_file(file: str) -> Object:
    try:
        documents = yaml_text.read(pathlib.Path(file).read_bytes(), file) or [{}]
    except OSError as error:
        raise Problem(f"{file}: cannot be read: {error.strerror}") from None
    if len(documents) > 1 or not isinstance(documents[0], dict):
        raise Problem(f"{file}: a kubeconfig must be a YAML mapping")
    return documents[0]


def load(kubeconfig: str | None, name: str | None) -> Context:
    """Reads `kubeconfig`, or else $KUBECONFIG, ~/.kube/config or the pod's service account. Raises a Problem."""
    named = kubeconfig or os.environ.get("KUBECONFIG") or "~/.kube/config"
    files = [os.path.abspath(file) for file in map(os.path.expanduser, named.split(os.pathsep)) if _may_exist(file)]
    if files:
        return _find(files, name)
    if kubeconfig or name or not (host := os.environ.get("KUBERNETES_SERVICE_HOST")):
        raise Problem(f"there is no kubeconfig at {named}; pass --kubeconfig or set KUBECONFIG")
    server = f"https://{f'[{host}]' if ':' in host else host}:{os.environ.get('KUBERNETES_SERVICE_PORT') or 443}"
    file = SERVICE_ACCOUNT / "namespace"
    both = Entry(str(SERVICE_ACCOUNT / "token"), "serviceaccount",
                 {"server": server, "certificate-authority": "ca.crt", "tokenFile": "token"})
    return Context("", file.read_text().strip() if file.exists() else "default", both, both)


def _may_exist(file: str) -> bool:
    try:
        os.stat(file)
    except OSError as error:
        return not isinstance(error, FileNotFoundError | NotADirectoryError)
    return True


def _find(files: list[str], name: str | None) -> Context:
    """The first entry with a name wins, so the files after those with the context's entries are not read."""
    merged: dict[str, dict[str, tuple[str, str, Object]]] = {"cluster": {}, "user": {}, "context": {}}
    context = None
    for file in files:
        content = read_file(file)
        name = name or str(content.get("current-context") or "")
        for kind, entries in merged.items():
            items = content.get(f"{kind}s") or []
            if not isinstance(items, list) or not all(
                    isinstance(at(each, "name"), str) and isinstance(at(each, kind), dict | None) for each in items):
                raise Problem(f"{file}: {kind}s must be a list of mappings with a name and a {kind}")
            for each in items:
                entries.setdefault(each["name"], (file, f"{kind}s[name={each['name']}].{kind}", at(each, kind) or {}))
        if name in merged["context"]:
            context = Entry(*merged["context"][name])
            cluster, user = context.fields.get("cluster", ""), context.fields.get("user")
            if cluster in merged["cluster"] and user in (None, *merged["user"]):
                break
    if not context:
        missing = f'no context "{name}"' if name else "no current-context"
        raise Problem(f"{os.pathsep.join(files)} has {missing}; "
                      f"pass --context with one of its contexts: {listed(list(merged['context'])) or '(none)'}")
    lacks = {kind: f'{context.source}: no {kind} "{wanted}"; available: {listed(list(merged[kind])) or "none"}'
             for kind, wanted in (("cluster", cluster), ("user", user)) if wanted not in (None, *merged[kind])}
    if "cluster" in lacks:
        raise Problem(lacks["cluster"])
    return Context(name or "", context.fields.get("namespace", "default"), Entry(*merged["cluster"][cluster]),
                   Entry(*merged["user"].get(user or "", (context.file, "user", {}))), lacks.get("user", ""))
