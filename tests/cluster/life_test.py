"""What becomes of jobs, and of their installation, while all goes well."""

import json
import os
import re
import shutil
import time
import unittest

from jobs import SYSTEM, JobTest, install, metric, uninstall
from kube import PATIENCE, ROOT, claim, eventually, get, kubectl, run, volumes

MNIST = os.environ.get("GRAPEVINE_MNIST", "")


class LifeTest(JobTest):
    def test_digits_as_they_are(self):
        """The very file that the README applies, from the first to the last step."""
        print(f"\nfrom `helm install` to the operator ready: {install():.1f} s", flush=True)
        start = time.monotonic()
        kubectl("apply", "-n", self.namespace, "-f", "examples/digits.yaml")
        self.addCleanup(kubectl, "delete", "-n", self.namespace, "-f", "examples/digits.yaml")

        def exchanged():
            done = [metric(pod, "grapevine_worker_exchanges_total", result="completed") for pod in self.pods("digits")]
            self.assertGreater(sum(done), 0)

        eventually(exchanged)
        print(f"from `kubectl apply` of the digits to the first exchange: {time.monotonic() - start:.1f} s", flush=True)
        job = self.await_success("digits")
        print(f"to Succeeded: {time.monotonic() - start:.1f} s", flush=True)
        self.assertGreater(float(job["status"]["result"]["accuracy"]), 0.97)
        self.assertEqual(job["status"]["workers"]["restarts"], 0)

    def test_helm_test(self):
        run("helm", "test", "grapevine", "--namespace", SYSTEM, timeout=400)

    def test_what_the_documentation_applies(self):
        def taken(text):
            answer = json.loads(kubectl("apply", "--dry-run=server", "-o", "json", "-f", "-", given=text))
            return answer.get("items", [answer])

        for page in sorted((ROOT / "docs").rglob("*.md")):
            for block in re.findall(r"^```yaml\n(.*?)^```", page.read_text(), re.M | re.S):
                with self.subTest(page=page.name, block=block):
                    jobs = [each for each in taken(block) if each["kind"] == "TrainingJob"]
                    for template in (job["spec"]["workers"]["template"] for job in jobs):
                        if template:  # of which a job's schema knows next to nothing
                            template["spec"]["containers"][0].setdefault("image", "worker")
                            taken(json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "worker"},
                                              **template}))

    @unittest.skipUnless(os.path.isdir(MNIST), "GRAPEVINE_MNIST names no folder with MNIST")
    def test_mnist_from_a_volume_while_scaled_out_and_in(self):
        shutil.copytree(MNIST, volumes() / "mnist", dirs_exist_ok=True)
        claim(self, self.namespace, "mnist", "mnist")
        worker = {"name": "worker", "volumeMounts": [{"name": "mnist", "mountPath": "/data/mnist", "readOnly": True}]}
        self.start("mnist", "mnist-lenet5.yaml", workers={"replicas": 3, "minReplicas": 1, "template": {"spec": {
            "volumes": [{"name": "mnist", "persistentVolumeClaim": {"claimName": "mnist"}}], "containers": [worker]}}})
        for replicas in (3, 5, 2):
            # Training pauses below minReplicas, so the job does not end while a pod is slow to start.
            self.patch("mnist", workers={"replicas": replicas, "minReplicas": replicas})
            self.await_members("mnist", replicas)
        job = self.await_success("mnist")
        self.assertGreater(float(job["status"]["result"]["accuracy"]), 0.97)
        self.assertEqual(job["status"]["progress"]["samples"], 3 * 60_000)
        self.assertEqual(job["status"]["workers"]["restarts"], 0)

    def test_a_volume_for_one_node_keeps_the_workers_together(self):
        claim(self, self.namespace, "single", mode="ReadWriteOnce")
        apart = {"maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "ScheduleAnyway",
                 "labelSelector": {"matchLabels": {"grapevine.dev/job-name": "together"}}}
        worker = {"name": "worker", "volumeMounts": [{"name": "single", "mountPath": "/checkpoints"}]}
        self.start("together", training={"epochs": 100_000}, checkpoint={"path": "/checkpoints"}, workers={
            "replicas": 4, "minReplicas": 1, "template": {"spec": {
                "topologySpreadConstraints": [apart], "containers": [worker],
                "volumes": [{"name": "single", "persistentVolumeClaim": {"claimName": "single"}}]}}})
        self.await_members("together", 4)
        self.await_event("together", "VolumeOnOneNode")
        self.assertEqual(len({pod["spec"]["nodeName"] for pod in self.pods("together")}), 1)

    def test_suspended_and_resumed_from_its_checkpoint(self):
        claim(self, self.namespace, "checkpoints")
        worker = {"name": "worker", "volumeMounts": [{"name": "checkpoints", "mountPath": "/checkpoints"}]}
        self.start("pausing", training={"epochs": 3000}, checkpoint={"path": "/checkpoints"}, workers={
            "replicas": 2, "minReplicas": 2, "template": {"spec": {
                "volumes": [{"name": "checkpoints", "persistentVolumeClaim": {"claimName": "checkpoints"}}],
                "containers": [worker]}}})
        self.await_members("pausing", 2)
        eventually(lambda: self.assertGreater(self.progress("pausing", "percent"), 4))
        self.patch("pausing", suspend=True)
        eventually(lambda: self.assertEqual(self.pods("pausing"), []))
        self.assertEqual(self.condition("pausing", "Suspended")["status"], "True")
        before = self.progress("pausing", "samples")
        self.patch("pausing", suspend=False)
        self.await_members("pausing", 2)
        self.await_event("pausing", "CheckpointLoaded", "training resumes from /checkpoints/")
        self.assertGreaterEqual(self.progress("pausing", "samples"), before)
        uid = get("trainingjob", "pausing", "-n", self.namespace)["metadata"]["uid"]
        curves = volumes() / uid / "curves/pausing"
        eventually(lambda: self.assertGreaterEqual(
            sum(b"test_accuracy" in file.read_bytes() for file in curves.glob("events.out.tfevents.*")), 2))

    def patch(self, name, **spec):
        kubectl("-n", self.namespace, "patch", "trainingjob", name, "--type=merge", "-p", json.dumps({"spec": spec}))


class ReleaseTest(JobTest):
    """Upgrading and uninstalling, each under a job that trains."""

    def test_nobody_stops_training_while_the_chart_is_upgraded(self):
        self.start("steady", training={"epochs": 100_000}, workers={"replicas": 2, "minReplicas": 1})
        self.await_members("steady", 2)
        workers = {pod["metadata"]["uid"] for pod in self.pods("steady")}
        operators = self.operators()
        run("helm", "upgrade", "grapevine", "charts/grapevine", "--namespace", SYSTEM, "--reuse-values",
            "--set", "podAnnotations.upgraded=yes", "--wait", "--timeout", f"{PATIENCE}s")
        eventually(lambda: self.assertFalse(operators & self.operators()))
        before = self.progress("steady", "samples")
        eventually(lambda: self.assertGreater(self.progress("steady", "samples"), before))
        self.await_members("steady", 2)
        self.assertEqual({pod["metadata"]["uid"] for pod in self.pods("steady")}, workers)
        self.assertEqual(self.job("steady")["status"]["workers"]["restarts"], 0)

    def test_jobs_outlive_the_release(self):
        self.addCleanup(install)
        self.start("lasting", training={"epochs": 100_000}, workers={"replicas": 2, "minReplicas": 1})
        self.await_members("lasting", 2)
        uid = self.job("lasting")["metadata"]["uid"]
        workers = {pod["metadata"]["uid"] for pod in self.pods("lasting")}
        uninstall()
        self.assertEqual(self.job("lasting")["metadata"]["uid"], uid)
        install()
        before = self.progress("lasting", "samples")
        eventually(lambda: self.assertGreater(self.progress("lasting", "samples"), before))
        self.await_members("lasting", 2)
        self.assertEqual({pod["metadata"]["uid"] for pod in self.pods("lasting")}, workers)

    @staticmethod
    def operators():
        pods = get("pods", "-n", SYSTEM, "-l", "app.kubernetes.io/component=operator")["items"]
        return {pod["metadata"]["uid"] for pod in pods}
