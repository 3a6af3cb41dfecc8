"""Tests that a script and its sidecar are of one release."""

import os
import pathlib
import socket
import subprocess
import tempfile
import unittest
from unittest import mock

import grapevine
from grapevine._sidecar import process, protocol

WORKER = os.environ["GRAPEVINE_WORKER"]


def write_program(path, text):
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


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
        self.assertIn(refusal + "an earlier one;", self.reason_for())
        self.assertIn(refusal + "99.0.0;", self.reason_for("--package-release", "99.0.0"))
        self.assertNotIn(refusal, self.reason_for("--package-release", grapevine.__version__))

    def test_the_users_program_comes_first_then_the_packages_then_the_nodes(self):
        with (mock.patch.object(process, "_OWN_PROGRAM", self.program),
              mock.patch.dict(os.environ, GRAPEVINE_WORKER="node", GRAPEVINE_NODE_WORKER="node")):
            self.assertEqual(process._program(), "node")
            self.program.touch()
            self.assertEqual(process._program(), str(self.program))
            os.environ["GRAPEVINE_WORKER"] = "user"
            self.assertEqual(process._program(), "user")

    def test_run_sets_the_variable_for_a_shell_script_unless_the_user_has(self):
        programs, seen = pathlib.Path(WORKER).resolve().parent, self.program.with_name("seen")
        node = str(programs / "grapevine-worker")
        write_program(self.program, f"echo $GRAPEVINE_WORKER,$GRAPEVINE_NODE_WORKER > {seen}; exit 1")
        for variables, expected in [({}, f"{node},{node}"), ({"GRAPEVINE_WORKER": node}, f"{node},"),
                                    ({"GRAPEVINE_NODE_WORKER": "inherited"}, f"{node},{node}")]:
            subprocess.run([programs / "grapevine", "run", "--workers", "1", "--", self.program], cwd=seen.parent,
                           env={"HOME": str(seen.parent), **variables}, timeout=120)
            self.assertEqual(seen.read_text().strip(), expected)
            seen.unlink()


if __name__ == "__main__":
    unittest.main()
