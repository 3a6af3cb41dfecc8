"""Tests the page of real operators on a real API server, through a proxy that leads to the leader."""

import contextlib
import re
import subprocess
import time
import unittest

import yaml
from playwright.sync_api import expect

from control_plane import ApiServer
from pages import PATIENCE, PROGRAMS, ROOT, BrowserTest, Proxy


class ClusterTest(BrowserTest):
    def setUp(self) -> None:
        super().setUp()
        self.server = ApiServer(self.enterContext(contextlib.ExitStack()))

    def start_operator(self, name: str) -> tuple[subprocess.Popen[bytes], int]:
        """Returns it with the port of its web UI."""
        log = self.server.folder / f"{name}.log"
        with log.open("w") as file:
            process = self.enterContext(subprocess.Popen(
                [PROGRAMS / "grapevine", "operator", "--kubeconfig", self.server.folder / "kubeconfig",
                 *(f"--{port}=127.0.0.1:0" for port in ("metrics", "health", "topology", "page-address"))],
                env={"POD_NAME": name, "POD_IP": "127.0.0.1"}, stdout=file, stderr=file))
        self.addCleanup(process.kill)
        end = time.monotonic() + PATIENCE / 1000
        while not (found := re.search(r"web UI on port (\d+)", log.read_text())):
            self.assertTrue(process.poll() is None and time.monotonic() < end, log.read_text())
            time.sleep(0.05)
        return process, int(found[1])

    def submit(self, name: str) -> None:
        job = yaml.safe_load((ROOT / "examples/digits.yaml").read_text())
        job["metadata"]["name"] = name
        # This API server does not add the default account.
        job["spec"]["workers"]["template"] = {"spec": {"serviceAccountName": "default", "containers": [{"name": "w"}]}}
        self.server.kubectl("apply", "-f", "-", given=yaml.safe_dump(job))

    def test_follows_several_jobs_through_a_deletion_and_a_change_of_the_leader(self) -> None:
        leader, port = self.start_operator("one")
        proxy = self.enterContext(Proxy(port))
        page = self.open(proxy.url)
        expect(page.get_by_text("No jobs yet")).to_be_visible()
        for name in "alpha", "beta":
            self.submit(name)
        links = page.locator("#jobs").get_by_role("link")
        expect(links).to_have_text(["alpha", "beta"])
        links.first.click()
        expect(page.locator(".members tbody tr").first).to_contain_text("alpha-0-0 starting")  # there are no nodes
        expect(page.locator("#buttons")).to_be_hidden()

        self.server.kubectl("delete", "trainingjob", "alpha")
        expect(page.locator("#state")).to_have_text("Deleted")
        expect(page.locator("#job")).to_be_hidden()
        # This API server has no garbage collector, and a new job waits until the graph of its name is gone.
        self.server.kubectl("delete", "communicationgraph", "alpha", "--ignore-not-found")
        self.submit("alpha")
        expect(page.locator("#state")).to_have_text("Starting")
        expect(page.locator("#notice")).to_be_hidden()

        _, proxy.target = self.start_operator("two")
        leader.terminate()
        leader.wait()
        self.server.kubectl("patch", "trainingjob", "alpha", "--type=merge", "-p", '{"spec": {"suspend": true}}')
        expect(page.locator("#state")).to_have_text("Suspended")
        page.get_by_role("link", name="Grapevine").click()
        expect(page.locator("#jobs .state")).to_have_text(["Suspended", "Starting"])
        self.allow_failed_requests()


if __name__ == "__main__":
    unittest.main()
