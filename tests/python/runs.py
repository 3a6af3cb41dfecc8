"""Runs of scripts under `grapevine run`, as a user starts them."""

import collections
import contextlib
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time
import unittest
from unittest import mock

SCRIPTS = pathlib.Path(__file__).parent / "scripts"
QUICK = pathlib.Path(__file__).parent / "quick"
GRAPEVINE = pathlib.Path(os.environ["GRAPEVINE_PROGRAMS"]) / "grapevine"
SAMPLES = 2000  # of indices.py
PATIENCE = 60  # seconds for the processes of a run that has ended


class RunTest(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)
        (self.folder / "trained").mkdir()

    def run_script(self, script, *options, arguments=(), status=0, compiler=False, through=(), **environment):
        """Its report. `compiler`: the script imports PyTorch's compiler, as some frameworks do.

        `through`: what Python's command line has before the script. The run's standard output is in the file "output",
        and its standard error, with the chief's output, in "errors".
        """
        command = [GRAPEVINE, "run", "--report", "report.json", *options, "--", sys.executable, *through,
                   SCRIPTS / script, *arguments]
        environment = self._environment(compiler, environment)
        try:
            with open(self.folder / "output", "w") as output, open(self.folder / "errors", "w") as errors:
                ended = subprocess.run(command, cwd=self.folder, env=environment, timeout=600, stdout=output,
                                       stderr=errors)
        finally:  # pytest shows them if the test fails
            for log in [self.folder / "output", self.folder / "errors", *self.folder.glob("checkpoints/*/logs/*")]:
                print(f"\n--- {log.name}\n{log.read_text()[-3000:]}")
        self.assertEqual(ended.returncode, status)
        end = time.monotonic() + PATIENCE
        while (left := self.processes()) and time.monotonic() < end:
            time.sleep(0.1)
        self.assertEqual(left, [])
        return json.loads((self.folder / "report.json").read_text())

    def call(self, *arguments, **environment):
        """The standard output of another command of `grapevine`."""
        return subprocess.check_output([GRAPEVINE, *arguments], cwd=self.folder, timeout=600, text=True,
                                       env=self._environment(False, environment))

    def _environment(self, compiler, more):
        packages = os.environ["PYTHONPATH"]
        return {**os.environ, "SAVED": str(self.folder / "saved"), "TRAINED": str(self.folder / "trained"),
                "PYTHONPATH": packages if compiler else f"{QUICK}:{packages}", **more}

    def own_network(self, mtu=65536):
        """Within this context, a run has a network of its own, whose device `lo` its scripts may slow down."""
        unshare = "unshare --map-root-user --net"
        probe = f"{unshare} tc qdisc add dev lo root tbf rate 1mbit burst 32kb latency 1s"
        if subprocess.run(probe, shell=True, capture_output=True).returncode != 0:
            self.skipTest("needs unshare, tc and the right to make a network namespace")
        program = self.folder / "grapevine"
        program.write_text(f"#!/bin/sh\nexec {unshare} sh -c 'ip link set lo mtu {mtu} up && exec \"$@\"' sh "
                           f"'{GRAPEVINE}' \"$@\"\n")
        program.chmod(0o755)
        return mock.patch.dict(globals(), GRAPEVINE=program)

    def run_sizes(self, sizes, *options, script="sharded.py", arguments=(), through=(), **more):
        """A job with a member of each size: see sizes.py."""
        return self.run_script("sizes.py", "--workers", str(len(sizes)), *options, compiler=True,
                               arguments=[",".join(sizes), *through, SCRIPTS / script, *arguments],
                               **{"MEMBERS": str(len(sizes)), **more})

    def processes(self):
        """Of a run, which all work in its folder."""
        found = []
        for process in pathlib.Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if (process / "cwd").readlink() == self.folder:
                    found.append((process / "cmdline").read_text())
        return found

    def saved(self):
        return (self.folder / "saved").read_text().splitlines()

    def trained(self, epochs):
        """How often each sample was trained on in each of so many data epochs; sorted."""
        numbers = [line for file in (self.folder / "trained").iterdir() for line in file.read_text().splitlines()]
        times = sorted(collections.Counter(numbers).values())
        self.assertEqual(len(times), epochs * SAMPLES)
        return times
