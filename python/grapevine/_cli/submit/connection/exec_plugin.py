"""Runs the credential plugin of a kubeconfig (client.authentication.k8s.io)."""

import base64
import dataclasses
import datetime
import json
import math
import os
import re
import subprocess
import tempfile

from ..job import Object, at
from .fields import Fields, Pem, has_control_characters
from .login import Login, LoginError
from .transport import Server

_GROUP = "client.authentication.k8s.io"


def _cluster_info(cluster: Fields, server: Server) -> Object:
    configs = (at(each, "extension") for each in cluster.items("extensions") if at(each, "name") == f"{_GROUP}/exec")
    info = {"server": server.url, "tls-server-name": server.tls_name, "insecure-skip-tls-verify": server.insecure,
            "certificate-authority-data": server.authority and base64.b64encode(server.authority.text).decode(),
            "proxy-url": server.proxy_url, "config": next(configs, None)}
    return {name: value for name, value in info.items() if value}


def _expiry(text: str) -> float:
    # Python 3.10 reads neither Z nor nanoseconds.
    parts = re.fullmatch(r"(.{19})(?:\.\d+)?([+-]\d\d:\d\d)", text.replace("Z", "+00:00"))
    try:
        return datetime.datetime.fromisoformat(parts[1] + parts[2] if parts else "").timestamp()
    except ValueError:
        raise LoginError("expirationTimestamp must be a time such as 2026-05-01T09:30:00Z") from None


@dataclasses.dataclass(frozen=True)
class ExecPlugin:
    command: list[str]
    environment: dict[str, str] = dataclasses.field(repr=False)
    api_version: str
    install_hint: str
    may_read_terminal: bool
    cluster: Object | None  # for a plugin with provideClusterInfo
    folder: str  # of the kubeconfig that has the cluster

    @staticmethod
    def read(fields: Fields, cluster: Fields, server: Server) -> "ExecPlugin":
        if not fields.text("command"):
            raise fields.wrong("command", "a program")
        if fields.text("apiVersion") not in (f"{_GROUP}/v1", f"{_GROUP}/v1beta1", f"{_GROUP}/v1alpha1"):
            raise fields.wrong("apiVersion", f"{_GROUP}/v1 or /v1beta1")
        variables = [(at(each, "name"), at(each, "value")) for each in fields.items("env")]
        if not all(isinstance(text, str) for pair in variables for text in pair):
            raise fields.wrong("env", "a list of mappings with name and value")
        program = fields.path("command") if "/" in fields.text("command") else fields.text("command")
        return ExecPlugin([program, *fields.texts("args")], dict(variables), fields.text("apiVersion"),
                          fields.text("installHint"), fields.values.get("interactiveMode") != "Never",
                          _cluster_info(cluster, server) if fields.flag("provideClusterInfo") else None,
                          os.path.dirname(cluster.file))

    def log_in(self) -> Login:
        """The plugin has this process's standard error, and no time limit: it may be waiting for the user."""
        try:
            try:
                return self._parse(self._run(None))
            except LoginError:
                if not self._names_file_beside_kubeconfig():
                    raise
                return self._parse(self._run(self.folder))
        except LoginError as error:
            raise LoginError(f"the credential plugin {self.command[0]} failed: {error}") from None

    def _names_file_beside_kubeconfig(self) -> bool:
        """kubectl runs a plugin in the current folder, and the official Python client in that of the kubeconfig."""
        texts = [*self.command[1:], *self.environment.values()]
        words = [*texts, *re.findall(r"[\w./-]+", " ".join(texts))]
        return any(os.path.isfile(os.path.join(self.folder, word)) and not os.path.exists(word) for word in words)

    def _run(self, folder: str | None) -> bytes:
        interactive = self.may_read_terminal and os.isatty(0)
        info = {"apiVersion": self.api_version, "kind": "ExecCredential",
                "spec": {"interactive": interactive, **({"cluster": self.cluster} if self.cluster else {})}}
        try:
            with tempfile.TemporaryFile() as output:  # a pipe would stay open if the plugin starts an agent
                status = subprocess.run(
                    self.command, stdin=None if interactive else subprocess.DEVNULL, stdout=output, cwd=folder,
                    env={**os.environ, **self.environment, "KUBERNETES_EXEC_INFO": json.dumps(info)}).returncode
                output.seek(0)
                printed = output.read()
        except (OSError, ValueError) as error:
            raise LoginError("; ".join(filter(None, (str(error), self.install_hint.strip())))) from None
        if status != 0:
            raise LoginError(f"exit status {status}" if status > 0 else f"signal {-status}")
        return printed

    def _parse(self, printed: bytes) -> Login:
        try:
            answer = json.loads(printed)
        except ValueError:
            answer = None
        if at(answer, "kind") != "ExecCredential":
            raise LoginError("it did not print an ExecCredential")
        if answer.get("apiVersion") != self.api_version:
            raise LoginError(f'it answered in version "{answer.get("apiVersion", "")}", not {self.api_version}')
        token, certificate, key, expires = (str(at(answer, "status", name) or "").strip() for name in (
            "token", "clientCertificateData", "clientKeyData", "expirationTimestamp"))
        if bool(certificate) != bool(key):
            raise LoginError("it printed only one of certificate and key")
        if not token and not certificate:
            raise LoginError("it printed neither a token nor a certificate")
        if has_control_characters(token):
            raise LoginError("its token has control characters")
        source = f"clientCertificateData of the credential plugin {self.command[0]}"
        pair = Pem(certificate.encode(), source), Pem(key.encode(), source)
        return Login(token, pair if certificate else None, _expiry(expires) if expires else math.inf)
