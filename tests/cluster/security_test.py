"""Who is kept out of a job."""

import contextlib
import functools
import socket
import ssl

from jobs import SYSTEM, TEAMS, JobTest, read
from kube import PATIENCE, apply, eventually, forwarded, get, host_port, kubectl, pod

SETTINGS = bytes([4, 0, 0, 0, 0, 0])  # of a frame's head: what each end of HTTP/2 says first
HTTP2 = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes(3) + SETTINGS


class SecurityTest(JobTest):
    def setUp(self):
        self.start("guarded", training={"epochs": 100_000}, workers={"replicas": 2, "minReplicas": 1})
        self.await_members("guarded", 2)

    def test_jobs_of_two_namespaces_cannot_talk_to_each_other(self):
        host, port = self.graph("guarded")["members"][0]["address"].rsplit(":", 1)
        for namespace, reaches in ((self.namespace, True), (TEAMS[1], False)):
            client = pod("client", "node-0", "sleep", "infinity")
            client["metadata"].update(namespace=namespace, labels={"grapevine.dev/job-name": "none"})
            apply(client)
            self.addCleanup(kubectl, "delete", "pod", "client", "-n", namespace, "--now")
            kubectl("wait", "-n", namespace, "--for=condition=Ready", "pod/client", f"--timeout={PATIENCE}s")

            connect = functools.partial(kubectl, "exec", "-n", namespace, "client", "--",
                                        "/busybox", "nc", "-w", "2", host.strip("[]"), port, given="")
            if reaches:
                eventually(connect)
            else:
                with self.assertRaises(AssertionError):
                    connect()

    def test_only_port_forwarding_shows_a_job(self):
        # With this label the workers' policy lets it through, as if none were enforced.
        client = pod("reader", "node-0", "sleep", "infinity")
        client["metadata"].update(namespace=self.namespace, labels={"grapevine.dev/job-name": "none"})
        apply(client)
        self.addCleanup(kubectl, "delete", "pod", "reader", "-n", self.namespace, "--now")
        kubectl("wait", "-n", self.namespace, "--for=condition=Ready", "pod/reader", f"--timeout={PATIENCE}s")

        def fetch(target, port, path):
            return kubectl("exec", "-n", self.namespace, "reader", "--", "/busybox", "timeout", "5", "/busybox", "wget",
                           "-qO-", f"http://{host_port(target, port)}{path}")

        (leader,) = get("pods", "-n", SYSTEM, "-l", "grapevine.dev/leader=true")["items"]
        eventually(lambda: self.assertEqual(self.pods("guarded")[0]["status"]["phase"], "Running"))
        worker = self.pods("guarded")[0]
        eventually(lambda: fetch(leader, 8081, "/healthz"))
        for closed in ((leader, 8080, "/metrics"), (leader, 8080, "/api/jobs"), (leader, 8082, "/api/jobs"),
                       (worker, 8080, "/metrics")):
            with self.subTest(closed[1:]):
                self.assertRaises(AssertionError, fetch, *closed)
        self.assertIn("guarded", read(SYSTEM, "service/grapevine", "/api/jobs"))
        self.assertIn("guarded", read(SYSTEM, f"pod/{leader['metadata']['name']}", "/metrics"))
        self.assertIn("grapevine_worker_loss", read(self.namespace, f"pod/{worker['metadata']['name']}", "/metrics"))

    def test_the_exchange_port_speaks_to_members_alone(self):
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.set_alpn_protocols(["h2"])
        with self.subTest("in clear"), self.connect("guarded") as link:
            link.sendall(HTTP2)
            self.assertNotIn(SETTINGS, link.recv(1000))
        with self.subTest("without a certificate"), self.connect("guarded") as link, \
                context.wrap_socket(link) as secure:
            secure.sendall(HTTP2)  # in TLS 1.3 a client may speak before it is refused
            self.assertEqual(secure.recv(1000), b"")
        self.start("open", exchange={"encryption": "None"}, training={"epochs": 100_000},
                   workers={"replicas": 1, "minReplicas": 1})
        self.await_members("open", 1)
        with self.subTest("in clear, as the job wants it"), self.connect("open") as link:
            link.sendall(HTTP2)
            self.assertIn(SETTINGS, link.recv(1000))

    @contextlib.contextmanager
    def connect(self, job):
        """From within a member's pod, where no network policy helps."""
        member = self.graph(job)["members"][0]
        port = member["address"].rsplit(":", 1)[1]
        # A worker may join before the API server knows that its pod runs, and kubectl forwards to no pending pod.
        kubectl("wait", "-n", self.namespace, "--for=jsonpath={.status.phase}=Running", f"pod/{member['pod']}",
                f"--timeout={PATIENCE}s")
        with forwarded(self.namespace, f"pod/{member['pod']}", port) as here, \
                socket.create_connection(("127.0.0.1", here), timeout=10) as link:
            yield link
