"""Tests that a script and its sidecar are of one release."""

import os
import pathlib
import socket
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

import grapevine
from grapevine._compat import undo_patches
from grapevine._sidecar import process, program, protocol

WORKER = os.environ["GRAPEVINE_WORKER"]


class SidecarReleaseTest(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.program = pathlib.Path(folder.name, "grapevine-worker")

    def reason_for(self, *options):
        """Why the sidecar stops. It has no job's variables."""
        own, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        with own:
            with theirs:
                subprocess.run([WORKER, "--guest", str(theirs.fileno()), *options], pass_fds=[theirs.fileno()],
                               capture_output=True, timeout=60)
            os.close(protocol.read(own, grapevine.Error)["file"])
            message = protocol.read(own, grapevine.Error)
        self.assertEqual((message["kind"], message["how"]), ("stopped", "failed"))
        return message["reason"]

    def test_the_sidecar_refuses_a_package_of_another_release(self):
        refusal = f"is of release {grapevine.__version__}, but the Python package of "
        self.assertIn(refusal + "0.4 or earlier;", self.reason_for())
        self.assertIn(refusal + "99.0.0;", self.reason_for("--package-release", "99.0.0"))
        self.assertNotIn(refusal, self.reason_for("--package-release", grapevine.__version__))

    def test_the_package_names_the_release_of_a_sidecar_that_rejects_its_options(self):
        self.addCleanup(undo_patches)
        for version, error in [("grapevine-worker 0.4.0", "is of release 0.4.0, but the Python package of"),
                               (f"grapevine-worker {grapevine.__version__}", "exited with status 109"),
                               ("another program", "exited with status 109")]:
            self.program.write_text(f'#!/bin/sh\n[ $# -gt 2 ] && exit 109\n[ "$1" = --version ] && echo {version}\n')
            self.program.chmod(0o755)
            with mock.patch.dict(os.environ, GRAPEVINE_WORKER=str(self.program)):
                sidecar = process.Sidecar()
            self.addCleanup(sidecar.close)
            self.assertRaisesRegex(grapevine.Error, error, sidecar.read, None)

    def test_the_users_program_comes_first_then_the_packages_then_the_nodes(self):
        with (mock.patch.object(program, "_OWN_PROGRAM", str(self.program)),
              mock.patch.dict(os.environ, GRAPEVINE_WORKER="", GRAPEVINE_NODE_WORKER="node")):
            self.assertEqual(process._program(), "node")
            self.program.touch()
            self.assertEqual(process._program(), str(self.program))
            os.environ["GRAPEVINE_WORKER"] = "user"
            self.assertEqual(process._program(), "user")

    def test_a_script_under_run_finds_its_program_in_the_variable(self):
        script = "import os, grapevine; print(os.environ.get('GRAPEVINE_WORKER'))"
        others = {name: value for name, value in os.environ.items() if name != "GRAPEVINE_WORKER"}
        for variables, expected in [({"GRAPEVINE_NODE_WORKER": "node"}, "node"),
                                    ({"GRAPEVINE_NODE_WORKER": "node", "GRAPEVINE_WORKER": "user"}, "user"),
                                    ({}, "None")]:
            found = subprocess.check_output([sys.executable, "-c", script], env=others | variables, text=True)
            self.assertEqual(found.strip(), expected)


if __name__ == "__main__":
    unittest.main()
