"""Headless Chromium, and the programs and the proxy whose pages it opens."""

import contextlib
import json
import os
import pathlib
import re
import shutil
import socket
import socketserver
import subprocess
import sys
import tempfile
import threading
import time
import unittest
import urllib.request
from typing import Any

from playwright.sync_api import Browser, Page, expect, sync_playwright

SKIPPED = 77  # the exit status that ctest takes for a skipped test
CHROMIUM = shutil.which("chromium") or shutil.which("chromium-browser")
if CHROMIUM is None:
    print("no Chromium: ./dev tools python")
    sys.exit(SKIPPED)

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROGRAMS = pathlib.Path(os.environ["GRAPEVINE_PROGRAMS"])
SIMULATED_JOB = os.environ["GRAPEVINE_SIMULATED_JOB"]
# Where the network refuses what Chromium asks for by itself, that would take its time.
QUIET = ["--disable-background-networking", "--disable-component-update", "--disable-sync", "--no-first-run"]
PATIENCE = 120_000  # milliseconds: workers keep all cores busy
expect.set_options(timeout=PATIENCE)


class Run:
    """A `grapevine run` in the background."""

    def __init__(self, folder: pathlib.Path, *options: Any) -> None:
        self.folder = folder
        output = folder / "output"
        with open(output, "wb") as file:
            self._process = subprocess.Popen(
                [PROGRAMS / "grapevine", "run", *options], cwd=folder, stdin=subprocess.DEVNULL, stdout=file,
                stderr=file, env={**os.environ, "HOME": str(folder), "PYTHONPATH": str(ROOT / "python")})
        found = None
        while found is None and self._process.poll() is None:
            time.sleep(0.005)
            found = re.search(r"open the address in (.*)\n", output.read_text())
        if found is None:
            raise RuntimeError(f"the run did not start:\n{output.read_text()}")
        self.url = (folder / found[1]).read_text().strip()
        self.bare_url, _, self.token = self.url.partition("#token=")

    def members(self) -> dict[str, Any]:
        request = urllib.request.Request(f"{self.bare_url}api/jobs/default/digits",
                                         headers={"Authorization": f"Bearer {self.token}"})
        with urllib.request.urlopen(request, timeout=10) as answer:
            members: dict[str, Any] = json.load(answer)["members"]
            return members

    def wait(self) -> int:
        return self._process.wait(timeout=60)

    def end(self) -> None:
        self._process.terminate()
        self.wait()


class Proxy(socketserver.ThreadingTCPServer):
    """Serves the web UI on the port `target` under a path prefix, as JupyterHub does."""

    PREFIX = b"/user/ann/proxy/8080"
    daemon_threads = True

    def __init__(self, target: int) -> None:
        super().__init__(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        self.target: int | None = target
        self.url = f"http://127.0.0.1:{self.server_address[1]}{self.PREFIX.decode()}/"
        self._open: list[socket.socket] = []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, request: Any, client_address: Any) -> None:
        self._open.append(request)
        with contextlib.suppress(OSError), request.makefile("rb") as lines:
            header = b"".join(iter(lambda: lines.readline().replace(b"\r\n", b"\n") or b"\n", b"\n"))
            method, _, rest = header.partition(b" " + self.PREFIX)
            if not rest or self.target is None:
                return
            with socket.create_connection(("127.0.0.1", self.target)) as server:
                server.sendall((method + b" " + rest + b"\n").replace(b"\n", b"\r\n"))
                while data := server.recv(65536):
                    request.sendall(data)

    def break_connections(self) -> None:
        """It makes no new ones until `target` is set again."""
        self.target = None
        for each in self._open:
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)

    def __exit__(self, *error: object) -> None:
        self.shutdown()
        self.break_connections()
        self.server_close()


class BrowserTest(unittest.TestCase):
    browser: Browser

    @classmethod
    def setUpClass(cls) -> None:
        playwright = sync_playwright().start()
        cls.addClassCleanup(playwright.stop)
        cls.browser = playwright.chromium.launch(executable_path=CHROMIUM, args=QUIET)
        cls.addClassCleanup(cls.browser.close)

    def setUp(self) -> None:
        self.troubles: list[str] = []

    def tearDown(self) -> None:
        self.assertEqual(self.troubles, [])

    def run_digits(self, *options: str) -> Run:
        """It goes on for minutes."""
        return self.start(ROOT / "examples/digits.yaml", "--set", "training.epochs=100000", *options)

    def start(self, *options: Any) -> Run:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        run = Run(pathlib.Path(folder.name), *options)
        self.addCleanup(run.end)
        return run

    def simulate(self, members: int, seconds: float) -> str:
        """The address of the page of a made-up job, of whose members one is replaced every so many seconds."""
        process = subprocess.Popen([SIMULATED_JOB, str(members), str(seconds)], stdout=subprocess.PIPE, text=True)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        assert process.stdout is not None
        self.addCleanup(process.stdout.close)
        return process.stdout.readline().strip()

    def open(self, url: str, **options: Any) -> Page:
        page = self.browser.new_page(**options)
        self.addCleanup(page.close)
        page.set_default_timeout(PATIENCE)
        page.on("pageerror", lambda error: self.troubles.append(str(error)))
        page.on("console", lambda message: self.troubles.append(message.text) if message.type == "error" else None)
        page.goto(url)
        return page

    def expect_members(self, page: Page, count: int) -> None:
        expect(page.locator("#graph")).to_have_attribute("data-members", str(count))

    def allow_failed_requests(self) -> None:
        self.troubles = [each for each in self.troubles if not each.startswith("Failed to load resource")]
