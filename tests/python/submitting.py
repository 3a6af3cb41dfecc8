"""`grapevine submit` as a process in a folder of its own, which knows only the kubeconfig of its test."""

import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time
import unittest

PATIENCE = 60  # seconds
# As the wheel's command does, in a terminal: tests that run in the background of a shell inherit an ignored SIGINT.
COMMAND = ("import signal; signal.signal(signal.SIGINT, signal.default_int_handler); "
           "from grapevine._cli.programs import grapevine; grapevine()")
SHORT_PAUSES = "from grapevine._cli.submit import cluster, logs; cluster._PAUSE_SECONDS = logs._PAUSE_SECONDS = 0.1; "


def kubeconfig(cluster, users, namespace):
    """The text of one with a context for each user. The first is the current one."""
    return json.dumps({
        "apiVersion": "v1", "kind": "Config", "current-context": next(iter(users)),
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": name, "user": user} for name, user in users.items()],
        "contexts": [{"name": name, "context": {"cluster": "test", "user": name, "namespace": namespace}}
                     for name in users]})


class Submitted:
    def __init__(self, home, arguments, variables):
        self._out, self._err = home / "out", home / "err"
        environment = {"HOME": str(home), **{name: os.environ[name] for name in ("PATH", "PYTHONPATH")}, **variables}
        with self._out.open("w") as out, self._err.open("w") as err:
            self.process = subprocess.Popen([sys.executable, "-B", "-c", SHORT_PAUSES + COMMAND, "submit", *arguments],
                                            cwd=home / "folder", env=environment, stdout=out, stderr=err)

    @property
    def printed(self):
        return self._out.read_text()

    @property
    def said(self):
        return self._err.read_text()

    def await_words(self, words):
        end = time.monotonic() + PATIENCE
        while True:
            ended = self.process.poll() is not None
            if words in self.printed + self.said:
                return
            assert not ended and time.monotonic() < end, f"'{words}' is not in:\n{self.printed}{self.said}"
            time.sleep(0.02)


class SubmitTest(unittest.TestCase):
    def setUp(self):
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.folder, self.kubeconfig = self.home / "folder", self.home / ".kube/config"
        self.folder.mkdir()
        self.kubeconfig.parent.mkdir()
        (self.folder / "train.py").write_text("print('hello')\n")

    def start(self, line, **variables):
        submitted = Submitted(self.home, line.split(), variables)
        self.addCleanup(submitted.process.wait)
        self.addCleanup(submitted.process.kill)
        return submitted

    def assert_ends(self, submitted, status, *words):
        self.assertEqual(submitted.process.wait(PATIENCE), status, submitted.said)
        self.assertNotIn("Traceback", submitted.said)
        for each in words:
            self.assertIn(each, submitted.said)
        return submitted
