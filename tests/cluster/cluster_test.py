"""The cluster itself: what a user's does is done here too, or no test on it means anything."""

import functools
import json
import unittest

from kube import PATIENCE, RESTRICTED, apply, claim, eventually, get, host_port, kubectl, pod


class ClusterTest(unittest.TestCase):
    namespace = "cluster-test"

    @classmethod
    def setUpClass(cls):
        apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": cls.namespace, "labels": RESTRICTED}})
        cls.nodes = [node["metadata"]["name"] for node in get("nodes")["items"]]
        kubectl("-n", cls.namespace, "wait", "--for=create", "serviceaccount/default", f"--timeout={PATIENCE}s")
        page = {"name": "page", "emptyDir": {}}
        cls.create(*[
            pod(f"web-{node}", node, "sh", "-c",
                "/busybox hostname >/page/index.html && exec /busybox httpd -f -v -p 8080 -h /page", volumes=[page],
                container={"volumeMounts": [{"name": "page", "mountPath": "/page"}],
                           "readinessProbe": {"httpGet": {"path": "/", "port": 8080}, "periodSeconds": 1}})
            for node in cls.nodes
        ], {
            "apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"},
            "spec": {"selector": {"app": "web-node"}, "ports": [{"port": 80, "targetPort": 8080}]},
        })
        cls.create(*[pod(f"client-{node}", node, "sleep", "infinity") for node in cls.nodes])
        kubectl("-n", cls.namespace, "wait", "--for=condition=Ready", "pod", "--all", f"--timeout={PATIENCE}s")

    @classmethod
    def tearDownClass(cls):
        kubectl("delete", "namespace", cls.namespace)

    @classmethod
    def create(cls, *objects):
        for each in objects:
            each["metadata"]["namespace"] = cls.namespace
        apply(*objects)

    @classmethod
    def web(cls, node):
        return host_port(get("-n", cls.namespace, "pod", f"web-{node}"), 8080)

    @classmethod
    def fetch(cls, node, address, times=1):
        fetch = f"timeout 3 /busybox wget -q -O - http://{address}/"
        return kubectl("-n", cls.namespace, "exec", f"client-{node}", "--", "/busybox", "sh", "-ec",
                       f"for i in $(/busybox seq {times}); do /busybox {fetch}; done").splitlines()

    def test_there_are_two_nodes(self):
        self.assertEqual(self.nodes, ["node-0", "node-1"])

    def test_pods_reach_each_other_within_and_across_nodes(self):
        for client in self.nodes:
            for web in self.nodes:
                self.assertEqual(self.fetch(client, self.web(web)), [f"web-{web}"])

    def test_a_service_reaches_all_its_pods_from_all_nodes_by_name(self):
        for client in self.nodes:
            seen = self.fetch(client, f"web.{self.namespace}.svc.cluster.local", times=50)
            self.assertEqual(set(seen), {f"web-{node}" for node in self.nodes})

    def test_a_name_outside_of_the_cluster_is_unknown(self):
        with self.assertRaisesRegex(AssertionError, "NXDOMAIN"):
            kubectl("-n", self.namespace, "exec", "client-node-0", "--", "/busybox", "nslookup", "example.org.")

    def test_a_pod_asks_the_api_server(self):
        for node in self.nodes:
            kubectl("-n", self.namespace, "exec", f"client-{node}", "--",
                    "/busybox", "nc", "-w", "2", "kubernetes.default.svc.cluster.local", "443", given="")

    def test_logs(self):
        for node in self.nodes:
            self.fetch(node, self.web(node))
            self.assertIn("response:200", kubectl("-n", self.namespace, "logs", f"web-{node}"))

    def test_processes_in_pods_have_what_was_asked_for(self):
        status = kubectl("-n", self.namespace, "exec", "client-node-0", "--", "/busybox", "cat", "/proc/1/status")
        fields = dict(line.split(":", 1) for line in status.splitlines())
        self.assertEqual(fields["Uid"].split()[0], "65532")
        self.assertEqual(fields["Seccomp"].strip(), "2")  # a filter
        self.assertEqual(int(fields["CapEff"], 16), 0)
        with self.assertRaises(AssertionError):
            kubectl("-n", self.namespace, "exec", "client-node-0", "--", "/busybox", "touch", "/here")

    def test_a_volume_is_the_same_on_both_nodes(self):
        claim(self, self.namespace, "shared")
        self.addCleanup(kubectl, "-n", self.namespace, "delete", "pod/writer", "pod/reader")
        mounted = {"volumes": [{"name": "shared", "persistentVolumeClaim": {"claimName": "shared"}}],
                   "container": {"volumeMounts": [{"name": "shared", "mountPath": "/shared"}]}}
        self.create(pod("writer", "node-0", "sh", "-c", "echo seen >/shared/file", restartPolicy="Never", **mounted),
                    pod("reader", "node-1", "sh", "-c", "until /busybox cat /shared/file; do /busybox sleep 0.2; done",
                        restartPolicy="Never", **mounted))
        kubectl("-n", self.namespace, "wait", "--for=jsonpath={.status.phase}=Succeeded", "pod/reader",
                f"--timeout={PATIENCE}s")
        self.assertIn("seen", kubectl("-n", self.namespace, "logs", "reader"))

    def test_a_network_policy_lets_in_whom_it_names_alone(self):
        webs = [self.web(node) for node in self.nodes]
        self.create({
            "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "one-client"},
            "spec": {"podSelector": {"matchLabels": {"app": "web-node"}}, "policyTypes": ["Ingress"],
                     "ingress": [{"from": [{"podSelector": {"matchLabels": {"pod": "client-node-0"}}}],
                                  "ports": [{"port": 8080}]}]},
        })

        def kept_out():
            for web in webs:
                with self.assertRaises(AssertionError):
                    self.fetch("node-1", web)

        eventually(kept_out)
        for web in webs:
            self.fetch("node-0", web)
        kubectl("-n", self.namespace, "delete", "networkpolicy", "one-client")
        for web in webs:
            eventually(functools.partial(self.fetch, "node-1", web))

    def test_an_old_pod_makes_room(self):
        kubectl("-n", self.namespace, "run", "short", "--image=localhost/busybox:1", "--overrides=" + json.dumps(
            pod("short-lived", "node-1", "sleep", "infinity")), "--restart=Never")
        kubectl("-n", self.namespace, "delete", "pod", "short-lived", "--wait")
