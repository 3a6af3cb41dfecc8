"""What the tests on a cluster ask of it: by kubectl and Helm as a user would, and by HTTP where milliseconds count."""

import atexit
import contextlib
import functools
import json
import os
import pathlib
import re
import subprocess
import time
import urllib.request

ROOT = pathlib.Path(__file__).resolve().parents[2]
RESTRICTED = {"pod-security.kubernetes.io/enforce": "restricted"}
SHELL = "localhost/busybox:1"
# Seconds until a test gives up on the cluster. A wait ends as soon as it is over, and slow machines need minutes.
PATIENCE = 300
# What a namespace asks for where Pod Security is "restricted".
HARDENED = {"runAsNonRoot": True, "runAsUser": 65532, "allowPrivilegeEscalation": False, "readOnlyRootFilesystem": True,
            "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"}}


def run(*command, given=None, timeout=PATIENCE + 60):
    """Returns what the command says; fails with that if the command does."""
    ended = subprocess.run(command, input=given, text=True, timeout=timeout, cwd=ROOT, capture_output=True)
    if ended.returncode != 0:
        raise AssertionError(f"{' '.join(command)}: exit status {ended.returncode}\n{ended.stdout}{ended.stderr}")
    return ended.stdout


def kubectl(*arguments, **options):
    return run("kubectl", *arguments, **options)


def get(*arguments):
    return json.loads(kubectl("get", *arguments, "-o", "json"))


def apply(*objects):
    kubectl("apply", "-f", "-", given=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))


def eventually(say):
    """Until the function `say` raises nothing; what it returns."""
    end = time.monotonic() + PATIENCE
    while True:
        try:
            return say()
        except AssertionError:
            if time.monotonic() > end:
                raise
        time.sleep(0.1)


@functools.cache
def api_server():
    """Its URL, for whoever is on this machine while the tests run."""
    proxy = subprocess.Popen(["kubectl", "proxy", "--port=0"], text=True, stdout=subprocess.PIPE)
    atexit.register(proxy.kill)
    return "http://" + re.search(r"127\.0\.0\.1:\d+", proxy.stdout.readline())[0]


def delete_pod(namespace, name, **options):
    """The time at which it was asked for, in seconds since the epoch."""
    request = urllib.request.Request(f"{api_server()}/api/v1/namespaces/{namespace}/pods/{name}", method="DELETE",
                                     data=json.dumps(options).encode(), headers={"Content-Type": "application/json"})
    asked = time.time()
    urllib.request.urlopen(request, timeout=10).close()
    return asked


@contextlib.contextmanager
def forwarded(namespace, target, port):
    """A port of this machine that leads into a running pod."""
    with subprocess.Popen(["kubectl", "port-forward", "-n", namespace, target, f":{port}"], text=True,
                          stdout=subprocess.PIPE) as forwarding:
        try:
            here = re.search(r"127\.0\.0\.1:(\d+)", forwarding.stdout.readline())
            assert here, f"kubectl does not forward to {target}"
            yield int(here[1])
        finally:
            forwarding.kill()


def host_port(pod, port):
    """Where the pod listens, as a URL has it."""
    address = pod["status"]["podIP"]
    return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"


def volumes():
    """The folder that both nodes have as /run/cluster/volumes."""
    return pathlib.Path(os.environ["KUBECONFIG"]).resolve().parent / "volumes"


def claim(test, namespace, name, folder="", mode="ReadWriteMany"):
    """For that folder, one below it or another of this machine, which both nodes have, as long as the test lasts."""
    volume = f"{namespace}-{name}"
    terms = {"accessModes": [mode], "storageClassName": ""}
    place = {"path": os.path.join("/run/cluster/volumes", folder), "type": "Directory"}
    test.addCleanup(kubectl, "delete", "pv", volume, "--wait=false")
    apply({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": volume},
           "spec": {**terms, "capacity": {"storage": "1Gi"}, "persistentVolumeReclaimPolicy": "Retain",
                    "claimRef": {"namespace": namespace, "name": name}, "hostPath": place}})
    # A claim that is seen before its volume is not looked at again for 15 s.
    kubectl("wait", "--for=jsonpath={.status.phase}=Available", f"pv/{volume}", f"--timeout={PATIENCE}s")
    test.addCleanup(kubectl, "delete", "pvc", name, "-n", namespace, "--wait=false")
    apply({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name, "namespace": namespace},
           "spec": {**terms, "volumeName": volume, "resources": {"requests": {"storage": "1Gi"}}}})


def container(*command, **fields):
    """One of busybox."""
    return {"name": "busybox", "image": SHELL, "command": ["/busybox", *command], "securityContext": HARDENED, **fields}


def pod(name, node, *command, **spec):
    return {
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": name, "labels": {"app": name.rsplit("-", 1)[0], "pod": name}},
        "spec": {
            "nodeName": node, "terminationGracePeriodSeconds": 0, "securityContext": {"fsGroup": 65532},
            "containers": [container(*command, **spec.pop("container", {}))],
            **spec,
        },
    }
