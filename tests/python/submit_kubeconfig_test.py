# labels: slow
"""Runs one table of kubeconfigs through `grapevine submit` and through the operator's client, as `grapevine wait`.

A case of tests/operator/kube/kubeconfig_cases.json has these keys. Its texts may use the variables of `prepare`.

  cluster, context   changes to the default entries; null removes a field
  user               replaces the default user
  files, env, arguments   more files, relative to the kubeconfig; environment variables; options
  certificate, proxy      the server's certificate, or null for plain HTTP; the kind of proxy
  sees, proxied, plugin   what the server sees of each request, the proxy is asked for, and the plugin is told
  error, prints      words in the output; with an error, the command must fail
  operator           the `error` or `prints` of the operator's client, where these differ
  kubectl            a note, where kubectl 1.34 does something else
"""

import base64
import concurrent.futures
import contextlib
import json
import os
import pathlib
import shutil
import string
import subprocess
import sys
import tempfile
import unittest

import api_servers
from api_servers import ApiServer, Proxy, jwt
from submitting import COMMAND, PATIENCE

HERE = pathlib.Path(__file__).resolve().parent
CASES = json.loads((HERE.parent / "operator/kube/kubeconfig_cases.json").read_bytes())
SUBMIT = [sys.executable, "-B", "-c", COMMAND, "submit", "--attach", "job"]
# Where `submit` has other words for an error.
SUBMIT_ERRORS = {
    "a name that is no string": "users must be a list of mappings with a name",
    "an unknown kind of proxy": "a proxy must be http://HOST:PORT",
    "data that is not base64": "certificate-authority and",
    "an authority that is missing": "File does not exist",
    "an authority that is not PEM": "must be in PEM format",
    "a certificate with another key": "client-certificate must be in PEM format, the latter with its",
    "a group with a line break": "Impersonate-Group must be without control characters",
    "a plugin with a wrong env": "users[name=ann].user.exec must be a plugin with",
    "a plugin that prints something else": "it printed neither a token nor a certificate",
    "a plugin with a wrong expiry": "Invalid RFC3339 datetime"}


def changed(default, changes):
    return {name: value for name, value in {**default, **changes}.items() if value is not None}


def prepare(case, home, server, proxy):
    """Writes the files of the case, and returns it with its variables replaced."""
    kube = home / ".kube"
    variables = {"HOME": home, "KUBE": kube, "SERVER": server.url, "ADDRESS": server.address, "PROXY": proxy.address,
                 "VALID_JWT": jwt("ann", 2**32), "EXPIRED_JWT": jwt("ann", 1), "RENEWED_JWT": jwt("renewed-1", 2**32)}
    for name in ("ca.crt", "ann.crt", "ann.key"):
        variables[f"BASE64_{name.replace('.', '_')}"] = base64.b64encode((kube / name).read_bytes()).decode()
    case = json.loads(string.Template(json.dumps(case)).substitute(variables))
    cluster = changed({"server": server.url, "certificate-authority": "ca.crt"}, case.get("cluster", {}))
    config = {"current-context": "main", "clusters": [{"name": "test", "cluster": cluster}],
              "users": [{"name": "ann", "user": case.get("user", {"token": "ann"})}],
              "contexts": [{"name": "main",
                            "context": changed({"cluster": "test", "user": "ann"}, case.get("context", {}))}]}
    for name, content in {"config": config, **case.get("files", {})}.items():
        (kube / name).write_text(content if isinstance(content, str) else json.dumps(content))
    (home / "folder").mkdir()
    return case


class KubeconfigTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.certificates = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        api_servers.make_certificates(cls.certificates)
        plugin = cls.certificates / "plugin"
        plugin.write_text(f'#!/bin/sh\nexec "{sys.executable}" -S "{HERE}/scripts/credential_plugin.py" "$@"\n')
        plugin.chmod(0o700)

    def check(self, command, case, stdin=subprocess.DEVNULL):
        with contextlib.ExitStack() as stack:
            home = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
            shutil.copytree(self.certificates, home / ".kube", copy_function=os.link)
            server = stack.enter_context(ApiServer(self.certificates, case.get("certificate", "server")))
            proxy = stack.enter_context(Proxy(case.get("proxy", "http"), server, self.certificates))
            case = prepare(case, home, server, proxy)
            environment = {"HOME": str(home), **{name: os.environ[name] for name in ("PATH", "PYTHONPATH")}}
            ended = subprocess.run([*command, *case.get("arguments", [])], cwd=home / "folder", timeout=PATIENCE,
                                   env=environment | case.get("env", {}), stdin=stdin,
                                   stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
            self.assertIn(ended.returncode, (1, 2) if "error" in case else (0,), ended.stdout)
            for words in (case.get("error", ""), case.get("prints", "")):
                self.assertIn(words, ended.stdout)
            for words in ("Traceback", "Warning", "secret"):
                self.assertNotIn(words, ended.stdout)
            self.assertEqual(bool(server.seen), "sees" in case)
            for seen in server.seen:
                self.assertEqual(seen, {"namespace": "default", **case["sees"]})
            self.assertEqual(proxy.seen, {case["proxied"]} if "proxied" in case else set())
            if "plugin" in case:
                self.assertEqual(json.loads((home / "runs").read_text())["spec"], case["plugin"])

    def check_all(self, command, cases):
        """The cases run side by side, since the operator's client waits a second before it gives up."""
        with concurrent.futures.ThreadPoolExecutor(4) as threads:
            for name, checked in {name: threads.submit(self.check, command, cases[name]) for name in cases}.items():
                with self.subTest(name):
                    checked.result()

    def test_submit(self):
        self.check_all(SUBMIT, CASES | {name: CASES[name] | {"error": words} for name, words in SUBMIT_ERRORS.items()})

    def test_the_operators_client(self):
        cases = {name: case | case.get("operator", {}) for name, case in CASES.items()}
        for case in cases.values():
            if "error" in case.get("operator", {}):
                case.pop("sees", None)
                case.pop("proxied", None)
        program = pathlib.Path(os.environ["GRAPEVINE_PROGRAMS"], "grapevine")
        self.check_all([program, "wait", "job", "--seconds", "1"], cases)

    def test_a_plugin_reads_from_the_terminal_although_the_output_is_a_pipe(self):
        keyboard, terminal = os.openpty()
        self.addCleanup(os.close, keyboard)
        self.addCleanup(os.close, terminal)
        os.write(keyboard, b"typed\n")
        plugin = {"apiVersion": "client.authentication.k8s.io/v1", "interactiveMode": "Always", "command": "sh",
                  "args": ["-c", "$KUBE/plugin token=`head -n 1`"]}
        self.check(SUBMIT, {"user": {"exec": plugin}, "sees": {"authorization": "Bearer typed"},
                            "plugin": {"interactive": True}, "prints": "enter the code"}, terminal)


if __name__ == "__main__":
    unittest.main()
