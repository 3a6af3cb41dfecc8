"""What becomes of jobs when pods, nodes, operators and users fail them."""

import datetime
import functools
import re
import time

from jobs import MODEST, SYSTEM, JobTest, with_shell, without_image
from kube import PATIENCE, claim, container, delete_pod, eventually, get, kubectl, volumes

FOREVER = {"epochs": 100_000}
TOOLS = {"name": "tools", "mountPath": "/tools"}
VIEW = re.compile(r"^(\S+) .*graph version (\d+)", re.MULTILINE)


def after(command):
    """A template whose worker starts after this command of a shell."""
    tools = container("cp", "/busybox", "/tools/busybox", name="tools", volumeMounts=[TOOLS])
    worker = {"name": "worker", "resources": MODEST, "volumeMounts": [TOOLS],
              "command": ["/tools/busybox", "sh", "-c", f"{command}; exec /usr/bin/grapevine-worker"]}
    return {"spec": {"initContainers": [tools], "containers": [worker], "volumes": [{"name": "tools", "emptyDir": {}}]}}


class LeaversTest(JobTest):
    """Whoever is gone is soon in no neighbour's view, and is replaced."""

    def test_a_deleted_pod(self):
        def delete(pod):
            return delete_pod(self.namespace, pod)

        self.leave("deleted", 6, delete)

    def test_a_worker_killed_inside_its_container(self):
        booted = time.time() - time.clock_gettime(time.CLOCK_BOOTTIME)

        def kill(pod):
            said = kubectl("-n", self.namespace, "exec", pod, "-c", "shell", "--", "/busybox", "sh", "-c",
                           "/busybox cat /proc/uptime; kill -9 $(/busybox pidof grapevine-worker)")
            return booted + float(said.split()[0])

        self.leave("killed", 3, kill)
        self.assertEqual(self.job("killed")["status"]["workers"]["restarts"], 3)

    def leave(self, name, times, remove):
        """Prints how long it took from `remove(pod)`, which returns when it happened, to each neighbour's next view."""
        self.start(name, training=FOREVER, workers={"replicas": 4, "minReplicas": 1, "template": with_shell()})
        delays = []
        for _ in range(times):
            self.await_members(name, 4)
            graph = self.graph(name)
            leaver = graph["members"][0]
            neighbours = {one for edge in graph["edges"] if leaver["id"] in edge for one in edge} - {leaver["id"]}
            at = remove(leaver["pod"])
            for member in graph["members"]:
                if member["id"] in neighbours:
                    delays.append(eventually(functools.partial(self.next_view, member["pod"], graph["epoch"])) - at)
            eventually(functools.partial(self.assert_gone, name, leaver["id"]))
        delays.sort()
        print(f"\n{name}: out of the views of {len(delays)} neighbours after {1000 * delays[len(delays) // 2]:.0f} ms "
              f"(median), {1000 * delays[-1]:.0f} ms (the last)", flush=True)
        self.await_members(name, 4)

    def assert_gone(self, name, member):
        self.assertNotIn(member, [one["id"] for one in self.graph(name)["members"]])

    def next_view(self, pod, epoch):
        """When the pod was first told of a later epoch, by its log."""
        log = kubectl("-n", self.namespace, "logs", pod, "-c", "worker", "--timestamps")
        later = [when for when, number in VIEW.findall(log) if int(number) > epoch]
        self.assertTrue(later, f"{pod} knows of no epoch after {epoch}:\n{log}")
        return datetime.datetime.fromisoformat(later[0]).timestamp()


class StartTest(JobTest):
    def test_a_pod_that_prepares_is_ready_for_kueue_but_not_counted_by_the_budget(self):
        self.start("preparing", training=FOREVER, workers={"replicas": 1, "minReplicas": 1, "template": after(
            "until [ -e /tools/go ]; do /tools/busybox sleep 0.2; done")})

        def counted(pods):
            status = get("poddisruptionbudget", "preparing", "-n", self.namespace).get("status", {})
            self.assertIn("observedGeneration", status)
            self.assertEqual(status["currentHealthy"], pods)

        eventually(lambda: self.assertTrue(self.pods("preparing")))
        kubectl("wait", "-n", self.namespace, "--for=condition=Ready", "pod/preparing-0-0", f"--timeout={PATIENCE}s")
        eventually(lambda: counted(0))
        kubectl("exec", "-n", self.namespace, "preparing-0-0", "-c", "worker", "--", "/tools/busybox", "touch",
                "/tools/go")
        eventually(lambda: counted(1))


class PlacementTest(JobTest):
    def test_the_zone_of_the_other_pods_does_not_outweigh_a_templates_node_preference(self):
        zone = "topology.kubernetes.io/zone"
        first, second = nodes = [each["metadata"]["name"] for each in get("nodes")["items"]]
        for node in nodes:
            self.addCleanup(kubectl, "label", "node", node, f"{zone}-")
            kubectl("label", "node", node, f"{zone}={node}")
        worker = {"name": "worker", "resources": MODEST}
        term = {"weight": 1, "preference": {"matchExpressions": [{"key": zone, "operator": "In", "values": [second]}]}}
        affinity = {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [term]}}
        fixed = {"replicas": 2, "minReplicas": 1, "template": {"spec": {"nodeSelector": {zone: first}}}}
        self.start("placed", training=FOREVER, workers=fixed, workerGroups=[
            {"name": "other", "replicas": 0, "template": {"spec": {"containers": [worker], "affinity": affinity}}}])
        self.await_members("placed", 2)
        kubectl("-n", self.namespace, "patch", "trainingjob", "placed", "--type=json", "-p",
                '[{"op": "replace", "path": "/spec/workerGroups/0/replicas", "value": 4}]')
        self.await_members("placed", 6)
        self.assertEqual(sorted(pod["spec"]["nodeName"] for pod in self.pods("placed")),
                         sorted(2 * [first] + 4 * [second]))


class DrainTest(JobTest):
    def test_a_node_is_drained_and_comes_back(self):
        self.start("drained", training=FOREVER, workers={"replicas": 4, "minReplicas": 1})
        self.await_members("drained", 4)
        drained = self.drain_a_node_of("drained")
        self.await_members("drained", 4)
        self.assertNotIn(drained, {pod["spec"]["nodeName"] for pod in self.pods("drained")})
        workers = self.job("drained")["status"]["workers"]
        self.assertEqual(workers["restarts"], 0)  # an eviction is no failure
        self.assertGreater(workers["disrupted"], 0)

    def test_node_after_node_is_drained_although_workers_need_long_to_start(self):
        self.start("slow", training=FOREVER,
                   workers={"replicas": 2, "minReplicas": 1, "template": after("/tools/busybox sleep 20")})
        self.await_members("slow", 2)
        eventually(lambda: self.assertGreater(self.progress("slow", "samples"), 0))
        for node in (each["metadata"]["name"] for each in get("nodes")["items"]):
            self.drain(node)
            kubectl("uncordon", node)
        self.await_members("slow", 2)
        self.assertEqual(self.condition("slow", "WorkerWarning")["status"], "Unknown")  # as by StartedAnew

    def test_a_node_is_drained_as_the_job_ends(self):
        # Most often during the last consensus: it takes a moment, since the workers hardly get any time of a core.
        slow = {"name": "worker", "resources": {"limits": {"cpu": "20m"}}}
        self.start("ending", training={"epochs": 20}, workers={"replicas": 4, "minReplicas": 1, "template": {
            "spec": {"containers": [slow]}}})
        self.await_event("ending", "MemberJoined")
        node = next(pod["spec"]["nodeName"] for pod in self.pods("ending") if "nodeName" in pod["spec"])
        self.await_event("ending", "Finishing")
        self.drain(node)
        job = self.await_success("ending")
        self.assertGreater(float(job["status"]["result"]["accuracy"]), 0.9)
        self.assertEqual(job["status"]["workers"]["restarts"], 0)


class OperatorTest(JobTest):
    def test_nobody_stops_training_when_the_leader_is_killed(self):
        self.start("orphaned", training=FOREVER, workers={"replicas": 3, "minReplicas": 1})
        self.await_members("orphaned", 3)
        workers = {pod["metadata"]["uid"] for pod in self.pods("orphaned")}
        epoch = self.graph("orphaned")["epoch"]
        leader = self.leader()
        start = time.monotonic()
        delete_pod(SYSTEM, leader, gracePeriodSeconds=0)
        eventually(lambda: self.assertNotIn(self.leader(), ("", leader)))
        self.await_members("orphaned", 3)
        before = self.progress("orphaned", "samples")
        eventually(lambda: self.assertGreater(self.progress("orphaned", "samples"), before))
        print(f"\nfrom the leader's end to progress told by the next: {time.monotonic() - start:.1f} s", flush=True)
        self.assertEqual({pod["metadata"]["uid"] for pod in self.pods("orphaned")}, workers)
        self.assertEqual(self.job("orphaned")["status"]["workers"]["restarts"], 0)
        self.assertGreaterEqual(self.graph("orphaned")["epoch"], epoch)

    @staticmethod
    def leader():
        return kubectl("get", "pods", "-n", SYSTEM, "-l", "grapevine.dev/leader=true", "-o",
                       "jsonpath={.items[*].metadata.name}")


class MistakesTest(JobTest):
    """The user is told what is wrong, and can mend it where there is something to mend."""

    def test_an_image_that_does_not_exist(self):
        self.start("nobody", training={"epochs": 50},
                   workers={"replicas": 2, "minReplicas": 1, "template": without_image()})
        self.await_event("nobody", "PodWaiting", "ImagePullBackOff")
        self.assertIn("ImagePullBackOff", self.condition("nobody", "Running")["message"])
        kubectl("-n", self.namespace, "patch", "trainingjob", "nobody", "--type=json", "-p",
                '[{"op": "remove", "path": "/spec/workers/template/spec/containers/0/image"}]')
        self.await_success("nobody")

    def test_too_little_memory(self):
        worker = {"name": "worker", "resources": {"limits": {"memory": "64Mi"}}}
        training = {"model": "resnet20", "batchSize": 512, "dataset": {"name": "synthetic", "shape": [3, 32, 32]}}
        self.start("cramped", training=training, failurePolicy={"maxRestarts": 1}, workers={
            "replicas": 2, "minReplicas": 1, "template": {"spec": {"containers": [worker]}}})
        eventually(lambda: self.assertEqual(self.condition("cramped", "Failed")["status"], "True"))
        self.assertIn("OOMKilled", self.condition("cramped", "Failed")["message"])

    def test_a_data_set_that_misses_a_file(self):
        folder = volumes() / "partial"
        folder.mkdir(exist_ok=True)
        # The first of the four: two images of 28 x 28.
        header = bytes.fromhex("00000803 00000002 0000001c 0000001c")
        (folder / "train-images-idx3-ubyte").write_bytes(header + bytes(1568))
        claim(self, self.namespace, "partial", "partial")
        worker = {"name": "worker", "volumeMounts": [{"name": "mnist", "mountPath": "/data/mnist"}]}
        volume = {"name": "mnist", "persistentVolumeClaim": {"claimName": "partial"}}
        self.start("partial", "mnist-lenet5.yaml", workers={"replicas": 2, "minReplicas": 1, "template": {"spec": {
            "volumes": [volume], "containers": [worker]}}})
        eventually(lambda: self.assertEqual(self.condition("partial", "Failed")["status"], "True"))
        failed = self.condition("partial", "Failed")
        self.assertEqual(failed["reason"], "InvalidDataset")
        self.assertIn("/data/mnist/train-labels-idx1-ubyte", failed["message"])
