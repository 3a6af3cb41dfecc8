"""A real API server with Grapevine's resources, without a scheduler or nodes."""

import os
import pathlib
import socket
import subprocess
import tempfile
import time
import unittest

from submitting import PATIENCE, kubeconfig

PROGRAMS = pathlib.Path(os.environ["GRAPEVINE_KUBERNETES"])
CRDS = pathlib.Path(__file__).parents[2] / "crds"
USERS = {"admin": {"token": "admin"}, "ann": {"token": "ann"}, "expired": {"token": "expired"}}


class ApiServer:
    def __init__(self, stack):
        if not all((PROGRAMS / program).exists() for program in ("etcd", "kube-apiserver", "kubectl")):
            raise unittest.SkipTest("no Kubernetes programs: ./dev tools control-plane")
        self.folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        (self.folder / "tokens").write_text("admin,admin,1,system:masters\nann,ann,2\n")
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                        "-subj", "/CN=test", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", "key", "-out", "crt"],
                       cwd=self.folder, check=True, capture_output=True)
        holder = stack.enter_context(socket.socket())  # keeps the port for the server, and does not listen
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        holder.bind(("127.0.0.1", 0))
        port = holder.getsockname()[1]
        self.cluster = {"server": f"https://127.0.0.1:{port}", "certificate-authority": str(self.folder / "crt")}
        (self.folder / "kubeconfig").write_text(kubeconfig(self.cluster, USERS, "default"))
        self._start(stack, "etcd", "--data-dir=etcd", "--unsafe-no-fsync", "--listen-client-urls=unix://etcd.sock:0",
                    "--listen-peer-urls=unix://peer.sock:0", "--advertise-client-urls=http://localhost:1")
        server = self._start(
            stack, "kube-apiserver", f"--etcd-servers=unix:///{self.folder}/etcd.sock:0", "--bind-address=127.0.0.1",
            f"--secure-port={port}", "--permit-port-sharing", "--tls-cert-file=crt", "--tls-private-key-file=key",
            "--token-auth-file=tokens", "--authorization-mode=RBAC", "--service-cluster-ip-range=10.96.0.0/16",
            "--disable-admission-plugins=ServiceAccount", "--service-account-issuer=test",
            "--service-account-key-file=crt", "--service-account-signing-key-file=key")
        end = time.monotonic() + 2 * PATIENCE
        while self.kubectl("get", "--raw", "/readyz", check=False) != "ok":
            log = self.folder / "kube-apiserver.log"
            assert server.poll() is None and time.monotonic() < end, log.read_text()[-2000:]
            time.sleep(0.3)
        self.kubectl("apply", "--server-side", "-f", CRDS)
        self.kubectl("wait", "--for=condition=Established", "--timeout=200s", "-f", CRDS)

    def _start(self, stack, program, *options):
        log = stack.enter_context((self.folder / f"{program}.log").open("w"))
        process = subprocess.Popen([PROGRAMS / program, *options], cwd=self.folder, stdout=log, stderr=log)
        stack.enter_context(process)
        stack.callback(process.kill)
        return process

    def kubectl(self, *arguments, given=None, check=True):
        ended = subprocess.run([PROGRAMS / "kubectl", "--kubeconfig", self.folder / "kubeconfig", *arguments],
                               input=given, text=True, capture_output=True, env={"HOME": str(self.folder)})
        assert ended.returncode == 0 or not check, ended.stderr
        return ended.stdout
