"""Finds and merges kubeconfig files, and reads one context. operator/kube/kubeconfig.cc does so for the operator."""

import base64
import contextlib
import dataclasses
import os
import pathlib
import urllib.parse

from ..terminal import Problem, listed
from . import proxy
from .auth_provider import AuthProvider
from .exec_plugin import ExecPlugin
from .fields import Fields, Pem, has_control_characters, read_file
from .transport import Server

SERVICE_ACCOUNT = pathlib.Path("/var/run/secrets/kubernetes.io/serviceaccount")


@dataclasses.dataclass(frozen=True)
class User:
    """Has at most one of `plugin` and `oidc`."""

    certificate: tuple[Pem, Pem] | None  # with its key
    impersonation: list[tuple[str, str]]  # headers
    authorization: str = dataclasses.field(default="", repr=False)  # the value of that header
    plugin: ExecPlugin | AuthProvider | None = None
    oidc: Fields | None = None  # auth-provider.config


@dataclasses.dataclass(frozen=True)
class Access:
    """How to reach one API server as one user. All files that the kubeconfig names have been read."""

    context: str  # empty for a pod's service account
    namespace: str
    server: Server
    user: User
    missing_user: str = ""  # a warning, if the context names a user that no file defines


def load(kubeconfig: str | None, context: str | None) -> Access:
    """Reads `kubeconfig`, or else $KUBECONFIG, ~/.kube/config or the pod's service account. Raises a Problem."""
    named = kubeconfig or os.environ.get("KUBECONFIG") or "~/.kube/config"
    files = [os.path.abspath(file) for file in map(os.path.expanduser, named.split(os.pathsep)) if _may_exist(file)]
    if files:
        return _read_files(list(dict.fromkeys(files)), context)
    if kubeconfig or context or not os.environ.get("KUBERNETES_SERVICE_HOST"):
        raise Problem(f"there is no kubeconfig at {named}; pass --kubeconfig or set KUBECONFIG")
    return _read_service_account()


def _may_exist(file: str) -> bool:
    try:
        os.stat(file)
    except OSError as error:
        return not isinstance(error, FileNotFoundError | NotADirectoryError)
    return True


def _read_files(names: list[str], context: str | None) -> Access:
    files: list[Fields] = []
    for name in names:
        try:
            files.append(Fields(name, "", read_file(name)))
        except Problem:  # it could override the files after it, but not those before it
            with contextlib.suppress(Problem):
                if not (access := _read_context(files, context)).missing_user:
                    return access
            raise
    return _read_context(files, context)


def _read_service_account() -> Access:
    host, port = os.environ["KUBERNETES_SERVICE_HOST"], os.environ.get("KUBERNETES_SERVICE_PORT") or "443"
    fields = Fields("the pod's service account", "", {
        "server": f"https://[{host}]:{port}" if ":" in host else f"https://{host}:{port}",
        "certificate-authority": str(SERVICE_ACCOUNT / "ca.crt"), "tokenFile": str(SERVICE_ACCOUNT / "token")})
    server = _read_server(fields, fields)
    file = SERVICE_ACCOUNT / "namespace"
    namespace = file.read_text().strip() if file.exists() else "default"
    return Access("", namespace, server, _read_user(fields, fields, server))


def _merge(files: list[Fields], kind: str) -> dict[str, Fields]:
    """The clusters, users or contexts by name. The first entry with a name wins."""
    entries: dict[str, Fields] = {}
    for file in files:
        for index, item in enumerate(file.items(f"{kind}s")):
            if not isinstance(item, dict):
                raise file.wrong(f"{kind}s[{index}]", "a mapping")
            if not isinstance(name := item.get("name"), str):
                raise file.wrong(f"{kind}s[{index}].name", "a string")
            entries.setdefault(name, Fields(file.file, f"{kind}s[name={name}].", item).child(kind))
    return entries


def _read_context(files: list[Fields], name: str | None) -> Access:
    merged = {kind: _merge(files, kind) for kind in ("cluster", "user", "context")}
    name = name or next(filter(None, (file.text("current-context") for file in files)), "")
    if name not in merged["context"]:
        missing = f'no context "{name}"' if name else "no current-context"
        raise Problem(f"{os.pathsep.join(file.file for file in files)} has {missing}; "
                      f"pass --context with one of its contexts: {listed(list(merged['context'])) or '(none)'}")
    context = merged["context"][name]

    def missing_entry(kind: str) -> str:
        if context.text(kind) in merged[kind]:
            return ""
        return (f'{context.source(kind)}: no {kind} "{context.text(kind)}"; '
                f"available: {listed(list(merged[kind])) or 'none'}")

    if problem := missing_entry("cluster"):
        raise Problem(problem)
    cluster = merged["cluster"][context.text("cluster")]
    # As with kubectl, the user need not be defined: a proxy may add the credentials.
    user_name, anonymous = context.text("user"), Fields(context.file, "", {})
    user = merged["user"].get(user_name, anonymous) if user_name else anonymous
    server = _read_server(cluster, user)
    return Access(name, context.text("namespace") or "default", server, _read_user(user, cluster, server),
                  missing_entry("user") if user_name else "")


def _read_server(cluster: Fields, user: Fields) -> Server:
    url, proxy_url = cluster.text("server"), cluster.text("proxy-url")
    insecure = cluster.flag("insecure-skip-tls-verify")
    authority = None if insecure else cluster.pem("certificate-authority")
    if "://" not in url:  # as with kubectl
        has_certificate = user.text("client-certificate") or user.text("client-certificate-data")
        url = f"{'https' if authority or insecure or has_certificate else 'http'}://{url}"
    if not proxy.is_url(url, ("http", "https")):
        raise cluster.wrong("server", "https://HOST:PORT")
    if proxy_url and not proxy.is_url(proxy_url, proxy.SCHEMES):
        raise cluster.wrong("proxy-url", proxy.ALLOWED)
    return Server(url, authority, insecure, cluster.text("tls-server-name"), proxy_url)


def _read_user(user: Fields, cluster: Fields, server: Server) -> User:
    certificate, key = user.pem("client-certificate"), user.pem("client-key")
    if bool(certificate) != bool(key):
        raise user.wrong("client-key" if certificate else "client-certificate",
                         "set: client-certificate and client-key are only valid together")
    result = User((certificate, key) if certificate and key else None, _read_impersonation(user),
                  _read_authorization(user))
    try:
        if user.values.get("exec") is not None:
            return dataclasses.replace(result, plugin=ExecPlugin.read(user.child("exec"), cluster, server))
        provider = user.child("auth-provider")
        if provider.text("name") == "oidc":
            return dataclasses.replace(result, oidc=provider.child("config"))
        return dataclasses.replace(result, plugin=AuthProvider(provider)) if provider.values else result
    except Problem:
        if not result.authorization and not certificate:
            raise
        return result


def _read_authorization(user: Fields) -> str:
    name, token = "token", user.text("token").strip()
    if user.text("tokenFile") and (not token or os.path.exists(user.path("tokenFile"))):
        name, token = "tokenFile", user.content("tokenFile").decode(errors="replace").strip()
    if has_control_characters(token):
        raise user.wrong(name, "one line without control characters")
    if token:
        return f"Bearer {token}"
    login = f"{user.text('username')}:{user.text('password')}"
    return "" if login == ":" else f"Basic {base64.b64encode(login.encode()).decode()}"


def _read_impersonation(user: Fields) -> list[tuple[str, str]]:
    extra = user.child("as-user-extra")
    entries = [(name, header, user.text(name)) for name, header in (("as", "User"), ("as-uid", "Uid"))
               if user.text(name)]
    entries += [("as-groups", "Group", group) for group in user.texts("as-groups")]
    entries += [("as-user-extra", f"Extra-{urllib.parse.quote(str(key), safe='')}", value)
                for key in extra.values for value in extra.texts(key)]
    if entries and not user.text("as"):
        raise user.wrong("as", "set when as-uid, as-groups or as-user-extra is set")
    for name, _, value in entries:
        if has_control_characters(value):
            raise user.wrong(name, "without control characters")
    return [(f"Impersonate-{header}", value) for _, header, value in entries]
