# labels: also_oldest
"""Tests that one worker runs the top of a script before the others."""

import contextlib
import os
import pathlib
import subprocess
import sys
import tempfile
import unittest

# It says where it is, and goes on with each line that it reads.
SCRIPT = """import grapevine, os, pathlib, shutil, subprocess, sys, time
from grapevine._job import note_loop
def tell(text): print(text, flush=True); sys.stdin.readline()
def wait(_): time.sleep = lambda _: os.sched_yield(); print("waits", flush=True)
time.sleep = wait
{}
tell("top"); note_loop(); tell("loop")
"""
PREPARES = """if not os.path.exists("rows"):
    with open("rows", "w") as file: file.write("1"); file.flush(); tell("writes"); file.write("2")
print(open("rows").read(), flush=True)"""
USES = ["os.path.exists('a')", "pathlib.Path('a').is_file()", "os.listdir()", "list(pathlib.Path().glob('*'))",
        "os.makedirs('a', exist_ok=True)", "open('a.txt', 'a').close()", "shutil.rmtree('b', True)",
        "subprocess.run(['true'])", "subprocess.run('true', shell=True)", "os.system('true')"]


class Test(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.workers = self.enterContext(contextlib.ExitStack())

    def start(self, pod, top=PREPARES, node="one", **variables):
        named = f"import os, types; os.uname = lambda: types.SimpleNamespace(nodename={node!r})\n"
        worker = self.workers.enter_context(subprocess.Popen(
            [sys.executable, "-c", named + SCRIPT.format(top)], cwd=self.folder, text=True, stdin=subprocess.PIPE,
            stdout=subprocess.PIPE, env={**os.environ, "GRAPEVINE_HUB": "fake", "GRAPEVINE_POD_UID": pod,
                                         "GRAPEVINE_JOB_FOLDER": str(self.folder / "job"), **variables}))
        self.workers.callback(worker.kill)
        return worker

    def expect(self, worker, *lines, goes_on=False):
        if goes_on:
            print(file=worker.stdin, flush=True)
        self.assertEqual([worker.stdout.readline().strip() for _ in lines], list(lines))

    def test_the_others_read_the_whole_file_once_the_first_has_reached_its_loop(self):
        self.expect(first := self.start("a"), "writes")
        others = [self.start(pod) for pod in "bc"]
        for each in others:
            self.expect(each, "waits")
        self.expect(first, "12", "top", goes_on=True)
        self.expect(first, "loop", goes_on=True)
        for each in others:
            self.expect(each, "12", "top")
        self.expect(self.start("late"), "12", "top")

    def test_they_wait_at_any_use_of_a_file_or_a_program_and_not_before(self):
        self.expect(self.start("a"), "writes")
        self.expect(self.start("b", "import email.message; os.stat(os.__file__)"), "top")
        for use in USES:
            with self.subTest(use), contextlib.ExitStack() as self.workers:
                self.expect(self.start("c", use), "waits")

    def test_a_thread_that_waits_does_not_let_the_others_pass(self):
        self.expect(first := self.start("a"), "writes")
        top = "import threading; threading.Thread(target=os.listdir).start(); sys.stdin.readline()\n" + PREPARES
        self.expect(second := self.start("b", top), "waits")
        self.expect(second, goes_on=True)
        self.expect(first, "12", "top", goes_on=True)
        self.expect(first, "loop", goes_on=True)
        self.expect(second, "12", "top")

    def test_other_processes_of_the_first_worker_do_not_wait_nor_any_if_the_rule_is_off(self):
        self.expect(self.start("a"), "writes")
        self.expect(self.start("a"), "1", "top")
        self.expect(self.start("b", GRAPEVINE_KEEP_FILES="0"), "1", "top")

    def test_another_worker_replaces_a_first_one_that_is_lost(self):
        self.expect(first := self.start("a", USES[0]), "top")
        self.expect(second := self.start("b"), "waits")
        first.kill()
        self.expect(second, "writes")
        self.expect(self.start("c"), "waits")

    def test_one_worker_of_another_node_comes_before_the_rest_of_that(self):
        self.expect(first := self.start("a", USES[0]), "top")
        self.expect(first, "loop", goes_on=True)
        self.expect(self.start("b", node="two"), "writes")
        self.expect(self.start("c", node="two"), "waits")

    def test_the_others_do_not_overwrite_what_the_first_has_prepared(self):
        self.expect(first := self.start("a", "pathlib.Path('rows').write_text('first')"), "top")
        self.expect(first, "loop", goes_on=True)
        self.expect(self.start("b", "open('rows', 'w').close()"), "top")
        self.assertEqual((self.folder / "rows").read_text(), "first")


if __name__ == "__main__":
    unittest.main()
