# labels: slow
"""Tests `grapevine submit` against a real API server. There is no operator, so the tests write the jobs' status."""

import base64
import contextlib
import json
import os
import pathlib
import random
import signal
import subprocess
import sys
import tempfile
import unittest

from control_plane import CRDS, USERS, ApiServer
from grapevine._cli.submit.manifests import MAX_ARCHIVE_BYTES
from submitting import SubmitTest, kubeconfig

SCRIPT = "-- python train.py"


def worker_of(job):
    return job["spec"]["workers"]["template"]["spec"]["containers"][0]


class ClusterTest(SubmitTest):
    @classmethod
    def setUpClass(cls):
        cls.server = ApiServer(cls.enterClassContext(contextlib.ExitStack()))
        cls.namespaces = (f"team-{number}" for number in range(1000))

    def setUp(self):
        super().setUp()
        self.namespace = self.new_namespace()
        self.kubeconfig.write_text(kubeconfig(self.server.cluster, USERS, self.namespace))

    def new_namespace(self):
        self.server.kubectl("create", "namespace", name := next(self.namespaces))
        return name

    def kubectl(self, *arguments, **options):
        return self.server.kubectl("-n", self.namespace, *arguments, **options)

    def all(self, plural):
        return json.loads(self.kubectl("get", plural, "-o", "json"))["items"]

    def add(self, kind, name, version="v1", metadata=(), **fields):
        self.server.kubectl("create", "-f", "-", given=json.dumps({
            "apiVersion": version, "kind": kind,
            "metadata": {"name": name, "namespace": self.namespace, **dict(metadata)}, **fields}))

    def add_template(self, name, claim, namespace):
        self.add("PodTemplate", name, metadata={"namespace": namespace}, template={"spec": {
            "containers": [{"name": "main", "image": "torch", "volumeMounts": [{"name": "v", "mountPath": "/shared"}]}],
            "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": claim}}]}})

    def allow_ann(self, verbs, resources):
        self.kubectl("create", "role", "ann", f"--verb={verbs}", f"--resource={resources}")
        self.kubectl("create", "rolebinding", "ann", "--role=ann", "--user=ann")

    def set_status(self, kind, name, **status):
        self.kubectl("patch", kind, name, "--subresource=status", "--type=merge", "-p", json.dumps({"status": status}))

    def set_condition(self, name, kind, reason, message, **status):
        self.set_status("tj", name, **status, conditions=[{
            "type": kind, "status": "True", "reason": reason, "message": message,
            "lastTransitionTime": "2026-01-01T00:00:00Z"}])

    def test_detach_creates_a_job_that_owns_its_secrets(self):
        self.add_template("gpu", "models", self.namespace)
        (self.folder / ".env").write_text("TOKEN=1")
        submitted = self.assert_ends(
            self.start(f"--template gpu --workers 4 --env KEY=private --detach {SCRIPT}"), 0,
            "left out (may contain secrets): .env",
            "saved in /shared/checkpoints, which is checkpoints on the PersistentVolumeClaim models")
        [job], secrets = self.all("tj"), self.all("secrets")
        name = job["metadata"]["name"]
        self.assertEqual(submitted.printed, f"{name}\n")
        self.assertIn(f"grapevine submit --attach {name} --namespace {self.namespace}\n", submitted.said)
        self.assertEqual(job["spec"]["checkpoint"]["path"], "/shared/checkpoints")
        self.assertEqual([each["metadata"]["ownerReferences"][0]["uid"] for each in secrets],
                         2 * [job["metadata"]["uid"]])
        self.assertEqual((list(self.unpacked(job)), self.variables(job)), (["train.py"], {"KEY": b"private"}))
        self.assertNotIn("private", json.dumps(job))
        self.assertEqual(self.all("configmaps"), [])

    def test_a_folder_fits_up_to_the_limit_and_beyond_it_nothing_is_created(self):
        (self.folder / "noise").write_bytes(random.Random(1).randbytes(MAX_ARCHIVE_BYTES))
        self.assert_ends(self.start(f"--image torch --detach {SCRIPT}"), 2, "in an image", "on a volume")
        self.assertEqual(self.all("tj"), [])
        (self.folder / "noise").write_bytes(random.Random(1).randbytes(MAX_ARCHIVE_BYTES - 1500))
        self.assert_ends(self.start(f"--image torch --detach {SCRIPT}"), 0, "the model will be lost")

    def test_a_template_is_found_in_the_operators_namespace_unless_the_jobs_has_one(self):
        operators = self.new_namespace()
        self.add("Pod", "operator", metadata={"namespace": operators, "labels": {"grapevine.dev/leader": "true"}},
                 spec={"containers": [{"name": "operator", "image": "grapevine"}]})
        self.add_template("gpu", "of-all", operators)
        self.assert_ends(self.start(f"--template cpu {SCRIPT}"), 2, "no PodTemplate cpu", "available: gpu")
        self.assertEqual(self.all("tj"), [])
        self.assert_ends(self.start(f"--template gpu --detach {SCRIPT}"), 0, "PersistentVolumeClaim of-all")
        self.add_template("gpu", "own", self.namespace)
        self.assert_ends(self.start(f"--template gpu --detach {SCRIPT}"), 0, "PersistentVolumeClaim own")

    def test_a_user_with_few_rights_is_told_what_is_not_known_or_shown(self):
        self.allow_ann("create,get,list", "trainingjobs,secrets")
        submitted = self.start(f"--context ann --name few --template gpu {SCRIPT}")
        for words in ("not allowed to read PodTemplates", "--set checkpoint.path=", "not allowed to list pods",
                      "not allowed to list communicationgraphs"):
            submitted.await_words(words)
        self.set_condition("few", "Succeeded", "Completed", "done")
        self.assert_ends(submitted, 0)

    def test_a_user_who_may_not_create_secrets_is_told_so_and_no_job_is_left(self):
        self.allow_ann("create,get,delete", "trainingjobs")
        file = f"{CRDS.parent}/examples/digits.yaml"
        for line in (f"--image torch {SCRIPT}", f"{file} --env A=1"):
            self.assert_ends(self.start(f"--context ann {line}"), 1, "the Secret was not created",
                             "the right to create secrets", "ask for the role edit", "was deleted, because")
            self.assertEqual(self.all("tj"), [])
        self.assert_ends(self.start(f"--context ann --detach {file}"), 0)

    def test_refusals_name_their_cause_and_leave_other_jobs_alone(self):
        self.assert_ends(self.start(f"--image torch --name first --detach {SCRIPT}"), 0)
        for options, status, words in (("--name first", 2, "pass another --name"),
                                       ("--set checkpoint.pth=/a", 2, 'unknown field "spec.checkpoint.pth"'),
                                       ("--set algorithm=DPSGD", 2, "must be ADPSGD"),
                                       ("-n nowhere", 2, "there is no namespace nowhere"),
                                       ("--context nobody", 2, "one of its contexts: admin, ann, expired"),
                                       ("--kubeconfig nothing", 2, "there is no kubeconfig at nothing"),
                                       ("--context expired", 1, "log in again")):
            with self.subTest(options):
                self.assert_ends(self.start(f"--image torch {options} {SCRIPT}"), status, words)
        self.assert_ends(self.start("--attach second"), 2, "there is no job second")
        self.assertEqual((len(self.all("tj")), len(self.all("secrets"))), (1, 1))

    def test_the_first_kubeconfig_names_the_context_and_a_login_plugin_is_run(self):
        credential = {"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential",
                      "status": {"token": "admin"}}
        plugin = {"exec": {"apiVersion": credential["apiVersion"], "command": "echo", "args": [json.dumps(credential)]}}
        (self.home / "second").write_text(kubeconfig(self.server.cluster, {"plugin": plugin}, self.namespace))
        self.kubeconfig.write_text(kubeconfig(self.server.cluster, {"expired": USERS["expired"]}, self.namespace))
        second = self.home / "second"
        for files, status in ((f"/dev/null:{second}:{self.kubeconfig}", 0), (f"{self.kubeconfig}:{second}", 1)):
            self.assert_ends(self.start(f"--image torch --detach {SCRIPT}", KUBECONFIG=files), status)

    def secrets(self):
        return {each["metadata"]["name"]: {key: base64.b64decode(value) for key, value in each["data"].items()}
                for each in self.all("secrets")}

    def variables(self, job):
        secrets = self.secrets()
        sources = {each["name"]: each["valueFrom"]["secretKeyRef"] for each in worker_of(job)["env"]}
        return {name: secrets[source["name"]][source["key"]] for name, source in sources.items()}

    def unpacked(self, job):
        """Puts the job's Secrets into a folder as a kubelet would, and returns what its start.py unpacks."""
        [volume] = [each for each in job["spec"]["workers"]["template"]["spec"]["volumes"]
                    if each["name"] == "grapevine-packed"]
        packed, work = (pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) for _ in range(2))
        secrets = self.secrets()
        for source in volume["projected"]["sources"]:
            for name, content in secrets[source["secret"]["name"]].items():
                (packed / name).write_bytes(content)
        subprocess.run([sys.executable, "-B", packed / "start.py", "true"], cwd=work, check=True, capture_output=True)
        return {each.name: each.read_bytes() for each in work.iterdir()}

    def assert_makes_a_pod(self, job):
        self.kubectl("create", "--dry-run=server", "-f", "-", given=json.dumps(
            {"apiVersion": "v1", "kind": "Pod", **job["spec"]["workers"]["template"], "metadata": {"name": "pod"}}))

    def test_dry_run_prints_what_kubectl_can_create_and_apply(self):
        self.kubeconfig.unlink()
        line = f"--dry-run --image torch --env A=y --env B=1e3 --env C=0o7 {SCRIPT}"
        for verb, size in (("create", 10), ("apply", MAX_ARCHIVE_BYTES - 1500)):
            (self.folder / "noise").write_bytes(random.Random(1).randbytes(size))
            files = {each.name: each.read_bytes() for each in self.folder.iterdir()}
            text = self.assert_ends(self.start(line), 0, "packed 2 files").printed
            self.kubectl(verb, "-f", "-", given=text)
            [job] = self.all("tj")
            self.assertEqual(self.unpacked(job), files)
            self.assert_makes_a_pod(job)
            self.assertEqual(self.variables(job), {"A": b"y", "B": b"1e3", "C": b"0o7"})
            self.kubectl("delete", "-f", "-", given=text)
            self.assertEqual(self.all("tj") + self.all("secrets"), [])

    def test_dry_run_changes_only_with_its_input(self):
        line = f"--dry-run --template gpu --name mine -n {self.namespace} {SCRIPT}"
        first = self.assert_ends(self.start(line), 0, "--set checkpoint.path=").printed
        self.assertEqual(self.all("tj"), [])
        (self.folder / "job.yaml").write_text(first)
        os.utime(self.folder / "train.py", (1, 1))
        self.assertEqual(self.assert_ends(self.start(line), 0, "(output of --dry-run): job.yaml").printed, first)
        self.server.kubectl("apply", "-f", "-", given=first)
        (self.folder / "train.py").write_text("changed")
        self.server.kubectl("apply", "-f", "-", given=self.assert_ends(self.start(line), 0).printed)
        self.assertEqual(self.unpacked(self.all("tj")[0]), {"train.py": b"changed"})

    def test_queue_gpus_and_keys_with_dots_reach_the_job(self):
        one = {"nvidia.com/gpu": 1}
        self.add("PodTemplate", "gpu", template={"spec": {"containers": [
            {"name": "main", "image": "torch", "resources": {"limits": one, "requests": one}}]}})
        options = "--template gpu --image torch --queue research --gpus-per-worker 2 --detach"
        self.assert_ends(self.start(f"{options} -- torchrun --nproc-per-node=4 train.py"), 2, "starts 4 processes")
        self.assert_ends(self.start(rf"{options} --set workers.template.metadata.labels.example\.com/team=a "
                                    f"--set workers.template.spec.containers.0.resources.limits.cpu=4 {SCRIPT}"), 0)
        [job] = self.all("tj")
        self.assertEqual(job["metadata"]["labels"], {"kueue.x-k8s.io/queue-name": "research"})
        self.assertEqual(job["spec"]["workers"]["template"]["metadata"]["labels"], {"example.com/team": "a"})
        self.assertEqual(worker_of(job)["resources"],
                         {"limits": {"cpu": 4, "nvidia.com/gpu": 2}, "requests": {"nvidia.com/gpu": 2}})
        self.assertNotIn("name", worker_of(job))  # the operator takes that of the PodTemplate
        worker_of(job)["name"] = "main"
        self.assert_makes_a_pod(job)

    def test_a_job_file_needs_no_folder(self):
        self.assert_ends(self.start(f"{CRDS.parent}/examples/digits.yaml --set training.learningRate=0.5 --detach"), 0)
        self.assertEqual(self.all("tj")[0]["spec"]["training"]["learningRate"], "0.5")
        self.assertEqual(self.all("secrets"), [])

    def test_progress_is_followed_across_ctrl_c_until_the_end(self):
        submitted = self.start(f"--context admin --image torch --name long {SCRIPT}")
        submitted.await_words("following the job long")
        self.set_condition("long", "Waiting", "PodsMissing", "no node has room")
        submitted.await_words("Waiting: no node has room")
        submitted.process.send_signal(signal.SIGINT)
        attach = f"--attach long --context admin --namespace {self.namespace}"
        self.assert_ends(submitted, 130, f"grapevine submit {attach}\n")

        submitted = self.start(attach)
        owner = {"apiVersion": "grapevine.dev/v1alpha1", "kind": "TrainingJob", "name": "long",
                 "uid": self.all("tj")[0]["metadata"]["uid"]}
        self.add("CommunicationGraph", "long", owner["apiVersion"], {"ownerReferences": [owner]})
        for member, words in ((1, "long-1-0 joined: 1 worker"), (2, "long-2-0 joined; long-1-0 left: 1 worker")):
            self.set_status("cgraph", "long", epoch=member, edges=[], spectralGap="1",
                            members=[{"id": member, "pod": f"long-{member}-0", "address": "a:1", "side": "active"}])
            submitted.await_words(words)
        self.set_condition("long", "Running", "Training", "1 member", workers={"members": 1}, progress={
            "samples": 9, "percent": 41, "dataEpoch": 3, "samplesPerSecond": "1200.4", "remainingSeconds": 75})
        submitted.await_words("41 %, epoch 3, 1 worker, 1200 samples/s, 0:01:15 left")
        self.set_condition("long", "Succeeded", "Completed", "done",
                           result={"accuracy": "0.98", "metrics": {"f1": "0.5"}, "checkpoint": "/m/1.safetensors"})
        self.assert_ends(submitted, 0, "result: accuracy 0.98, f1 0.5", "the model is in /m/1.safetensors")

    def test_the_exit_status_is_the_jobs(self):
        submitted = self.start(f"--image torch --name ends {SCRIPT}")
        submitted.await_words("following the job")
        self.kubectl("delete", "tj", "ends")
        self.assert_ends(submitted, 1, "the job ends was deleted")
        self.assert_ends(self.start(f"--image torch --name ends --detach {SCRIPT}"), 0)
        for reason, status in {"TooManyRestarts": 1, "InvalidDataset": 2, "Stopped": 130}.items():
            self.set_condition("ends", "Failed", reason, "why")
            self.assert_ends(self.start("--attach ends"), status, f"Failed ({reason}): why")


if __name__ == "__main__":
    unittest.main()
