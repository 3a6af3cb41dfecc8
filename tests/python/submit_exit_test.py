"""Tests how `grapevine submit` ends while its threads still run."""

import contextlib
import os
import subprocess
import sys
import unittest

from api_servers import jwt
from logging_in import LoginTest
from submitting import COMMAND, PATIENCE

# OpenSSL's exit handler crashes the process only if a thread uses OpenSSL at that moment. This one always does.
CRASHING_HANDLER = "import ctypes; c = ctypes.CDLL(None); c.__cxa_atexit(c.abort, None, None)\n"
# The command returns while another thread, which logs in, has a temporary folder beside the kubeconfig.
INTERRUPTED_LOGIN = """
import os, sys, tempfile, threading, time
from grapevine._cli.submit.cluster import Cluster
from grapevine._cli.submit.terminal import run_and_exit

made, make = threading.Event(), tempfile.mkdtemp

def make_slowly(*arguments):
    folder = make(*arguments)
    if os.path.dirname(folder) == os.path.dirname(sys.argv[-1]):
        made.set()
        time.sleep(0.3)
    return folder

def log_in():
    cluster = Cluster(sys.argv[-1], None, None)
    cluster.get(cluster.path("pods"))

def command():
    threading.Thread(target=log_in, daemon=True).start()
    made.wait()
    return 7

tempfile.mkdtemp = make_slowly
run_and_exit(command)
"""


class ExitTest(LoginTest):
    def run_python(self, code, user, status, temporary=None):
        """Checks that it leaves no file beside the kubeconfig, which is where temporary files go by default."""
        self.write(ann=user)
        ended = subprocess.run(
            [sys.executable, "-B", "-c", code, "submit", "--attach", "job", "--kubeconfig", self.file],
            env={"PYTHONPATH": os.environ["PYTHONPATH"], "TMPDIR": str(temporary or self.home)},
            capture_output=True, text=True, timeout=PATIENCE)
        self.assertEqual(ended.returncode, status, ended.stderr)
        self.assertEqual(list(self.home.iterdir()), [self.file])
        return ended

    def test_the_exit_handlers_of_the_c_library_do_not_run(self):
        self.assertIn("Succeeded", self.run_python(CRASHING_HANDLER + COMMAND, {"token": "ann"}, 0).stderr)

    def test_the_exit_handlers_of_packages_run_and_an_exception_is_a_failure(self):
        code = ("import atexit; from grapevine._cli.submit.terminal import run_and_exit\n"
                "run_and_exit(lambda: atexit.register(print, 'removed', flush=True) and 1 / 0)")
        ended = self.run_python(CRASHING_HANDLER + code, {}, 1)
        self.assertEqual(ended.stdout, "removed\n")
        self.assertIn("ZeroDivisionError", ended.stderr)

    def test_a_line_that_a_full_pipe_did_not_take_does_not_block_the_exit(self):
        reader, writer = os.pipe()
        self.addCleanup(os.close, reader)
        self.addCleanup(os.close, writer)
        os.set_blocking(writer, False)
        with contextlib.suppress(BlockingIOError):
            while True:
                os.write(writer, b"x")
        os.set_blocking(writer, True)
        script = self.home / "grapevine"  # a file, like the wheel's command: after -c, Python flushes later
        script.write_text("from grapevine._cli.submit.terminal import run_and_exit\n"
                          "run_and_exit(lambda: print('interrupted') or 130)\n")
        ended = subprocess.run([sys.executable, "-B", script], env={"PYTHONPATH": os.environ["PYTHONPATH"]},
                               stdout=writer, timeout=PATIENCE)
        self.assertEqual(ended.returncode, 130)

    def test_no_copy_of_a_private_key_is_left(self):
        self.run_python(INTERRUPTED_LOGIN, {"client-certificate": str(self.certificates / "ann.crt"),
                                            "client-key": str(self.certificates / "ann.key")}, 7)

    def test_renewed_tokens_are_saved_and_the_kubeconfig_is_unlocked(self):
        self.run_python(INTERRUPTED_LOGIN, self.oidc(jwt("ann", 1)), 7, temporary=self.certificates)
        self.assertIn("refresh-1", self.file.read_text())


if __name__ == "__main__":
    unittest.main()
