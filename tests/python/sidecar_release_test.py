"""Tests that a script and its sidecar are of one release."""

import os
import pathlib
import shutil
import socket
import subprocess
import tempfile
import unittest
import venv
from unittest import mock

import grapevine
from grapevine._compat import undo_patches
from grapevine._sidecar import process, protocol

WORKER = os.environ["GRAPEVINE_WORKER"]
# Starts the sidecar as the packages up to 0.4 do, and prints its messages.
EARLIER_PACKAGE = """
import os, socket, subprocess
__version__ = "0.4.0"
own, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
with theirs:
    subprocess.run([os.environ["GRAPEVINE_WORKER"], "--guest", str(theirs.fileno())], pass_fds=[theirs.fileno()])
while message := own.recv(4096):
    print(message.decode())
"""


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
        self.assertIn(refusal + "0.4 or earlier;", self.reason_for())
        self.assertIn(refusal + "99.0.0;", self.reason_for("--package-release", "99.0.0"))
        self.assertNotIn(refusal, self.reason_for("--package-release", grapevine.__version__))

    def test_the_package_names_the_release_of_a_sidecar_that_rejects_its_options(self):
        self.addCleanup(undo_patches)
        for version, error in [("grapevine-worker 0.4.0", "is of release 0.4.0, but the Python package of"),
                               (f"grapevine-worker {grapevine.__version__}", "exited with status 109"),
                               ("another program", "exited with status 109")]:
            write_program(self.program, f'[ $# -gt 2 ] && exit 109\n[ "$1" = --version ] && echo {version}')
            with mock.patch.dict(os.environ, GRAPEVINE_WORKER=str(self.program)):
                sidecar = process.Sidecar()
            self.addCleanup(sidecar.close)
            self.assertRaisesRegex(grapevine.Error, error, sidecar.read, None)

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


class EarlierPackageTest(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory(suffix=" with spaces")
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)
        venv.create(self.folder, symlinks=True)
        (self.packages,) = self.folder.glob("lib/*/site-packages")
        self.program = self.install(self.packages, "installed")

    def install(self, folder, name):
        """Returns the package's program, which sends that name to the script."""
        (folder / "grapevine/bin").mkdir(parents=True)
        (folder / "grapevine/__init__.py").write_text(EARLIER_PACKAGE)
        program = folder / "grapevine/bin/grapevine-worker"
        write_program(program, f'[ "$# $1" = "2 --guest" ] && printf {name} >&$2')
        return program

    def messages(self, before="", python="bin/python", **variables):
        return subprocess.check_output([python, "-c", f"import mmap, os, signal\n{before}\nimport grapevine"],
                                       env={"GRAPEVINE_WORKER": WORKER, **variables}, cwd=self.folder, text=True,
                                       timeout=120).strip()

    def test_the_program_of_its_virtual_environment_becomes_the_sidecar(self):
        self.assertEqual(self.messages(), "installed")
        self.assertEqual(self.messages(python="python", PATH=str(self.folder / "bin")), "installed")
        self.assertEqual(self.messages("signal.signal(signal.SIGCHLD, signal.SIG_IGN)"), "installed")

    def test_a_package_of_0_3_has_no_version(self):
        (self.packages / "grapevine/__init__.py").write_text("from . import _worker")
        (self.packages / "grapevine/_worker.py").write_text(EARLIER_PACKAGE)
        self.assertEqual(self.messages(), "installed")

    def test_a_wrapper_may_start_the_nodes_program(self):
        write_program(self.folder / "wrapper", f"'{WORKER}' \"$@\"; exit")
        self.assertEqual(self.messages(GRAPEVINE_WORKER="./wrapper"), "installed")

    def test_only_the_package_that_python_imports_counts(self):
        first = self.install(self.folder / "first", "first")
        self.assertEqual(self.messages(PYTHONPATH="first"), "first")
        first.unlink()
        self.assertIn("the Python package of 0.4 or earlier", self.messages(PYTHONPATH="first"))

    def test_a_package_beside_the_script_or_in_the_current_folder_comes_first(self):
        self.install(self.folder, "current")
        self.install(self.folder / "code", "beside")
        (self.folder / "code/train.py").write_text("import grapevine")
        self.assertEqual(self.messages(), "current")
        self.assertEqual(subprocess.check_output(["bin/python", "-u", "code/train.py"], cwd=self.folder), b"beside\n")

    def test_a_later_package_that_the_script_has_not_imported_is_skipped(self):
        self.install(self.folder / "later", "later")
        (self.folder / "later/grapevine/__init__.py").write_text('__version__ = "0.40.0"')
        self.assertEqual(self.messages("os.environ['PYTHONPATH'] = 'later'"), "installed")

    def test_the_script_may_leave_the_folder_from_which_its_interpreter_was_started(self):
        self.assertEqual(self.messages("os.chdir('lib')", PWD=str(self.folder)), "installed")
        self.assertEqual(self.messages("os.chdir('lib')", VIRTUAL_ENV=str(self.folder)), "installed")

    def test_it_is_found_beside_pytorch_if_the_interpreter_cannot_be_started_again(self):
        library = self.packages / "torch/lib/libtorch.so"
        library.parent.mkdir(parents=True)
        library.write_text("code")
        load = f"loaded = mmap.mmap(os.open('{library}', os.O_RDWR), 0)"
        self.assertIn("the Python package of 0.4 or earlier", self.messages("os.chdir('lib')"))
        self.assertEqual(self.messages(f"os.chdir('lib'); {load}"), "installed")

    def test_a_program_of_this_release_or_one_that_cannot_start_gives_the_error(self):
        shutil.copy(WORKER, self.program)
        self.assertIn("the Python package of 0.4 or earlier", self.messages())
        self.program.chmod(0o644)
        self.assertIn("the Python package of 0.4 or earlier", self.messages())


if __name__ == "__main__":
    unittest.main()
