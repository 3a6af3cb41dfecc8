"""Grapevine as a platform engineer installs it, and jobs of two teams on it."""

import functools
import json
import re
import time
import unittest
import urllib.request

from kube import HARDENED, PATIENCE, RESTRICTED, apply, container, eventually, forwarded, get, kubectl, run

SYSTEM = "grapevine-system"
TEAMS = ("team-a", "team-b")
# So little that workers leave this machine to the cluster that runs on it, whenever that needs it.
MODEST = {"requests": {"cpu": "10m"}}


@functools.cache
def install():
    """Once for all tests, and after a test has uninstalled it. The seconds that it took."""
    for name in (SYSTEM, *TEAMS):
        apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": RESTRICTED}})
    start = time.monotonic()
    run("helm", "install", "grapevine", "charts/grapevine", "--namespace", SYSTEM, "--set",
        f"networkPolicy.workerNamespaces={{{','.join(TEAMS)}}}", "--wait", "--timeout", f"{PATIENCE}s")
    return time.monotonic() - start


def open_metrics(peers):
    """To these NetworkPolicy peers, for the workers that start from now on."""
    run("helm", "upgrade", "grapevine", "charts/grapevine", "--namespace", SYSTEM, "--reuse-values", "--set-json",
        f"networkPolicy.metricsFrom={json.dumps(peers)}", "--wait", "--timeout", f"{PATIENCE}s")

    def old_operators_are_gone():
        pods = get("pods", "-n", SYSTEM, "-l", "app.kubernetes.io/component=operator")["items"]
        assert len({pod["metadata"]["labels"]["pod-template-hash"] for pod in pods}) == 1

    eventually(old_operators_are_gone)


def uninstall():
    run("helm", "uninstall", "grapevine", "--namespace", SYSTEM, "--wait")
    install.cache_clear()


@functools.cache
def example(file):
    return kubectl("create", "--dry-run=client", "-o", "json", "-f", f"examples/{file}")


def changed(old, new):
    """`old` with the fields of `new`, at any depth."""
    if not isinstance(old, dict) or not isinstance(new, dict):
        return new
    return {**old, **{key: changed(old.get(key), value) for key, value in new.items()}}


class JobTest(unittest.TestCase):
    """Jobs of team-a, each gone with its test."""

    namespace = TEAMS[0]

    @classmethod
    def setUpClass(cls):
        install()

    def start(self, name, file="digits.yaml", namespace=None, **spec):
        """Of examples/, with what `spec` has to say; its first container is the operator's to choose."""
        namespace = namespace or self.namespace
        job = json.loads(example(file))
        job["metadata"] = {"name": name, "namespace": namespace}
        template = {"spec": {"containers": [{"name": "worker", "resources": MODEST}]}}
        job["spec"] = changed(changed(job["spec"], {"workers": {"template": template}}), spec)
        self.addCleanup(kubectl, "delete", "trainingjob", name, "-n", namespace, "--ignore-not-found",
                        "--cascade=foreground")
        apply(job)

    def job(self, name):
        return get("trainingjob", name, "-n", self.namespace)

    def progress(self, name, field):
        return self.job(name).get("status", {}).get("progress", {}).get(field, 0)

    def condition(self, name, kind):
        conditions = self.job(name).get("status", {}).get("conditions", [])
        return next((one for one in conditions if one["type"] == kind), {"status": "Unknown"})

    def pods(self, name):
        """Those that are there to stay."""
        pods = get("pods", "-n", self.namespace, "-l", f"grapevine.dev/job-name={name}")["items"]
        return [pod for pod in pods if "deletionTimestamp" not in pod["metadata"]
                and pod["status"]["phase"] in ("Pending", "Running")]

    def drain_a_node_of(self, job):
        node = self.pods(job)[0]["spec"]["nodeName"]
        self.drain(node)
        return node

    def drain(self, node):
        self.addCleanup(kubectl, "uncordon", node)
        # Operators may go too: the other node has one.
        kubectl("drain", node, "--ignore-daemonsets", "--delete-emptydir-data", "--force", f"--timeout={PATIENCE}s",
                "--pod-selector=grapevine.dev/job-name")

    def graph(self, name):
        return get("communicationgraph", name, "-n", self.namespace)["status"]

    def await_members(self, name, members):
        def as_many():
            status = self.job(name).get("status", {})
            self.assertEqual(status.get("workers", {}).get("members"), members, status)
            self.assertEqual(len(self.graph(name)["members"]), members)
        eventually(as_many)

    def await_success(self, name):
        """The job as it ended."""
        def over():
            job = self.job(name)
            true = [one for one in job.get("status", {}).get("conditions", []) if one["status"] == "True"]
            self.assertTrue({"Succeeded", "Failed"} & {one["type"] for one in true}, job.get("status"))
            return job, true
        job, true = eventually(over)
        self.assertIn("Succeeded", [one["type"] for one in true], true)
        return job

    def events(self, name, reason):
        return get("events.events.k8s.io", "-n", self.namespace, "--field-selector",
                   f"regarding.name={name},reason={reason}")["items"]

    def await_event(self, name, reason, words=""):
        def told():
            notes = [event["note"] for event in self.events(name, reason)]
            self.assertTrue(any(words in note for note in notes), f"{reason} with '{words}' is not in {notes}")
        eventually(told)


def with_shell(**spec):
    """A template whose pods have a shell beside the worker, which sees and may end the worker's process."""
    shell = container("sleep", "infinity", name="shell", restartPolicy="Always")
    worker = {"name": "worker", "resources": MODEST, "securityContext": HARDENED}
    return {"spec": {"shareProcessNamespace": True, "initContainers": [shell], "containers": [worker], **spec}}


def without_image():
    """A template whose image nobody has."""
    return {"spec": {"containers": [{"name": "worker", "image": "localhost/nobody:1", "securityContext": HARDENED}]}}


def read(namespace, target, path):
    """What port 8080 of a pod or Service answers through `kubectl port-forward`."""
    with forwarded(namespace, target, 8080) as port:
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", timeout=5) as answer:
                return answer.read().decode()
        except OSError as error:
            raise AssertionError(f"{target} does not answer") from error


def metric(pod, name, **labels):
    """Of a worker, as Prometheus reads it; 0 where it has none yet."""
    text = read(pod["metadata"]["namespace"], f"pod/{pod['metadata']['name']}", "/metrics")
    wanted = "".join(rf'(?=[^}}]*{label}="{value}")' for label, value in labels.items())
    found = re.search(rf"^{name}(?:{{{wanted}[^}}]*}})? (\S+)$", text, re.MULTILINE)
    return float(found[1]) if found else 0.0
