"""Runs a credential plugin. The client's own code hides the plugin's prompts unless standard output is a terminal."""
from __future__ import annotations

import base64
import json
import math
import os
import re
import subprocess
import tempfile

from kubernetes.config.dateutil import parse_rfc3339
from kubernetes.config.kube_config import FileOrData

from ..job import Object, at
from .kubeconfig import Entry
from .transport import LoginError

_GROUP = "client.authentication.k8s.io"


def _run(cluster: Entry, user: Entry, folder: str | None) -> tuple[Object, float]:
    plugin = user.fields["exec"]
    if not plugin["apiVersion"].startswith(f"{_GROUP}/"):
        raise user.wrong("exec.apiVersion", f"{_GROUP}/v1 or /v1beta1")
    spec: Object = {"interactive": plugin.get("interactiveMode") != "Never" and os.isatty(0)}
    if plugin.get("provideClusterInfo"):
        extensions = {each["name"]: each["extension"] for each in cluster.fields.get("extensions", [])}
        info = {name: cluster.fields.get(name)
                for name in ("server", "tls-server-name", "insecure-skip-tls-verify", "proxy-url")}
        info |= {"certificate-authority-data": FileOrData(cluster.fields, "certificate-authority").as_data(),
                 "config": extensions.get(f"{_GROUP}/exec")}
        spec["cluster"] = {name: value for name, value in info.items() if value}
    request = {"apiVersion": plugin["apiVersion"], "kind": "ExecCredential", "spec": spec}
    variables = {each["name"]: each["value"] for each in plugin.get("env") or []}
    program = user.path(plugin["command"]) if "/" in plugin["command"] else plugin["command"]
    with tempfile.TemporaryFile() as output:  # a pipe would stay open if the plugin starts an agent
        status = subprocess.run(
            [program, *(plugin.get("args") or [])], stdin=None if spec["interactive"] else subprocess.DEVNULL,
            stdout=output, cwd=folder, env=os.environ | variables | {"KUBERNETES_EXEC_INFO": json.dumps(request)})
        if status.returncode != 0:
            raise ValueError(f"exit status {status.returncode}")
        output.seek(0)
        answer = at(json.loads(output.read() or "{}"), "status") or {}
    login = {f"client-{name.lower()}-data": base64.b64encode(answer[f"client{name}Data"].encode()).decode()
             for name in ("Certificate", "Key") if answer.get(f"client{name}Data")}
    login |= {"token": answer["token"].strip()} if answer.get("token") else {}
    if not login:
        raise ValueError("it printed neither a token nor a certificate")
    expires = answer.get("expirationTimestamp")
    return login, parse_rfc3339(expires).timestamp() if expires else math.inf


def log_in(cluster: Entry, user: Entry) -> tuple[Object, float]:
    """Returns fields for the user, and their expiry. There is no time limit: the plugin may wait for the user."""
    plugin = user.fields["exec"]
    try:
        try:
            return _run(cluster, user, None)
        except ValueError:
            words = re.findall(r"[\w./-]+", str([plugin.get("args"), plugin.get("env")]))
            if not any(os.path.isfile(cluster.path(word)) and not os.path.exists(word) for word in words):
                raise
            return _run(cluster, user, cluster.path("."))
    except (LookupError, TypeError, AttributeError):
        raise user.wrong("exec", "a plugin with apiVersion, command, and lists in args and env") from None
    except (OSError, ValueError) as error:
        hint = f"; {plugin['installHint']}" if isinstance(error, OSError) and plugin.get("installHint") else ""
        raise LoginError(f"the credential plugin {plugin['command']} failed: {error}{hint}".strip()) from None
