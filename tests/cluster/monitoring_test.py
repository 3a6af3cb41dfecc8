"""Prometheus in the cluster, as monitoring/prometheus.yaml has it find and scrape operators and workers."""

import re
import sys
import time

from jobs import SYSTEM, JobTest, open_metrics, without_image
from kube import PATIENCE, RESTRICTED, ROOT, apply, container, eventually, get, host_port, kubectl

sys.path.append(str(ROOT / "tests" / "monitoring"))
import dashboards
from panels_test import check_panels
from prometheus import INTERVAL, Asked

NAMESPACE = "monitoring"
ENOUGH = 20  # seconds of training to look at
MONITORING = ROOT / "monitoring"


def configuration():
    """What users are given, only faster."""
    text = (MONITORING / "prometheus.yaml").read_text()
    return re.sub(r"(scrape|evaluation)_interval: \S+", rf"\1_interval: {INTERVAL}s", text)


def prometheus():
    files = {"prometheus.yaml": configuration()}
    for path in sorted((MONITORING / "alerts").glob("*.yaml")):
        files[path.name] = re.sub(r"\bfor: \S+", "for: 3s", path.read_text())
    items = [{"key": name, "path": name if name == "prometheus.yaml" else f"alerts/{name}"} for name in files]
    account = {"name": "prometheus", "namespace": NAMESPACE}
    rule = {"apiGroups": [""], "resources": ["pods"], "verbs": ["get", "list", "watch"]}
    server = container("", name="prometheus", image="localhost/prometheus:1", command=[
        "/prometheus", "--config.file=/etc/prometheus/prometheus.yaml", "--storage.tsdb.path=/series",
        "--web.listen-address=0.0.0.0:9090"], volumeMounts=[
            {"name": "files", "mountPath": "/etc/prometheus"}, {"name": "series", "mountPath": "/series"}],
        readinessProbe={"httpGet": {"path": "/-/ready", "port": 9090}, "periodSeconds": 1})
    return [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE, "labels": RESTRICTED}},
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": account},
        {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": {"name": "prometheus"},
         "rules": [rule]},
        {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding", "metadata": {"name": "prometheus"},
         "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "prometheus"},
         "subjects": [{"kind": "ServiceAccount", **account}]},
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": account, "data": files},
        {"apiVersion": "v1", "kind": "Pod", "metadata": account, "spec": {
            "serviceAccountName": "prometheus", "containers": [server], "terminationGracePeriodSeconds": 0, "volumes": [
                {"name": "files", "configMap": {"name": "prometheus", "items": items}},
                {"name": "series", "emptyDir": {}}]}},
    ]


class MonitoringTest(JobTest):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.addClassCleanup(open_metrics, [])
        open_metrics([{"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": NAMESPACE}}}])
        apply(*prometheus())
        kubectl("wait", "-n", NAMESPACE, "--for=condition=Ready", "pod/prometheus", f"--timeout={PATIENCE}s")
        cls.prometheus = Asked(f"http://{host_port(get('pod', 'prometheus', '-n', NAMESPACE), 9090)}")

    @classmethod
    def tearDownClass(cls):
        kubectl("delete", "namespace", NAMESPACE, "--wait=false")
        kubectl("delete", "clusterrole,clusterrolebinding", "prometheus")

    def firing(self, **labels):
        alerts = self.prometheus.ask("alerts")["alerts"]
        return {one["labels"]["alertname"] for one in alerts
                if one["state"] == "firing" and labels.items() <= one["labels"].items()}

    def test_each_panel_has_data_and_no_alert_fires_while_a_job_trains(self):
        self.start("watched", training={"epochs": 100_000}, workers={"replicas": 4, "minReplicas": 1})
        self.await_members("watched", 4)
        self.start_counting("watched")
        begin = time.time()
        kubectl("-n", self.namespace, "scale", "trainingjob/watched", "--replicas=3")
        time.sleep(ENOUGH)
        end = time.time()
        self.assertEqual(self.firing(), set())
        values = {"namespace": self.namespace, "job": "watched", "__rate_interval": f"{4 * INTERVAL}s"}
        boards = [dashboards.load(path, values) for path in sorted((MONITORING / "dashboards").glob("*.json"))]
        self.assertEqual(list(check_panels(boards, self.prometheus, begin, end, in_cluster=True)), [])
        operators = {one["labels"]["pod"] for one in self.prometheus.targets()
                     if one["labels"]["job"] == "grapevine-operator"}
        self.assertEqual(operators, {pod["metadata"]["name"] for pod in get("pods", "-n", SYSTEM, "-l",
                         "app.kubernetes.io/component=operator")["items"]})

    def start_counting(self, name):
        """A rate needs two scrapes of each worker."""
        query = f'count(grapevine_worker_steps_total{{namespace="{self.namespace}", name="{name}"}} > 0)'

        def scraped():
            found = self.prometheus.at(query, time.time())
            self.assertEqual(found and found[0]["value"][1], "4")

        eventually(scraped)
        time.sleep(2 * INTERVAL)

    def test_alerts_fire(self):
        self.start("unwatched", workers={"replicas": 2, "minReplicas": 1, "template": without_image()})
        eventually(lambda: self.assertIn("GrapevineMembersBelowMinimum",
                                             self.firing(namespace=self.namespace, name="unwatched")))
