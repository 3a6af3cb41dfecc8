# labels: slow each_change two_cores also_oldest
"""Follows docs/tutorial.md on a terminal, and looks for each line of output that it shows."""

import contextlib
import fcntl
import os
import pathlib
import pty
import re
import select
import struct
import subprocess
import sys
import termios

import torch
from safetensors.torch import load_file

from runs import GRAPEVINE, RunTest

ROOT = pathlib.Path(__file__).parents[2]
SECTIONS = dict(each.split("\n", 1) for each in (ROOT / "docs/tutorial.md").read_text().split("\n## "))
ID = r"\b[0-9a-f]{8}\b"


def block(section, language, number=0):
    return re.findall(rf"```{language}\n(.*?)```", SECTIONS[section], re.S)[number]


def pattern(line):
    """For a line of output with any numbers, ids, token and spaces."""
    line, tokens = re.subn(r"(?<=#token=)\w+$", "", line.strip())
    parts = re.split(rf"{ID}|\d[\d.]*", line)
    text = r"[\da-f.-]+".join(" +".join(map(re.escape, re.split(" +", part))) for part in parts)
    return text + r"\w+" * tokens


class Command:
    """A command of the tutorial, with a terminal of its own."""

    def __init__(self, test, line):
        self.terminal, theirs = pty.openpty()
        fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("4H", 40, 160, 0, 0))
        path = f"{GRAPEVINE.parent}:{pathlib.Path(sys.executable).parent}:{os.environ['PATH']}"
        self.process = subprocess.Popen(["setsid", "--ctty", *line.split()], cwd=test.folder, stdin=theirs,
                                        stdout=theirs, stderr=theirs, env={**os.environ, "PATH": path, "TERM": "xterm"})
        os.close(theirs)
        test.addCleanup(os.close, self.terminal)
        test.addCleanup(self.process.wait)
        test.addCleanup(self.process.kill)
        self.received = b""

    def output(self):
        return re.sub(r"\x1b\[[\d;?]*[a-zA-Z]", "", self.received.decode(errors="replace"))

    def read(self):
        """False once the command has ended, or is silent for minutes."""
        with contextlib.suppress(OSError):
            if select.select([self.terminal], [], [], 300)[0]:
                self.received += (more := os.read(self.terminal, 1 << 16))
                return bool(more)
        return False

    def expect(self, *patterns):
        for each in patterns:
            while not re.search(each, self.output()):
                assert self.read(), f"no line matches {each}:\n{self.output()}"

    def expect_section(self, section, number=0):
        self.expect(*map(pattern, block(section, "text", number).splitlines()))

    def press(self, key):
        self.received = b""
        os.write(self.terminal, key)

    def wait(self):
        while self.read():
            pass
        return self.process.wait(60)


class Test(RunTest):
    def test_it_installs_as_the_readme_does(self):
        """wheel_test installs that wheel."""
        for line in block("Install", "sh").splitlines():
            self.assertIn(line.partition("#")[0].strip(), (ROOT / "README.md").read_text())

    def test_train_kill_stop_resume_and_load(self):
        (self.folder / "train.py").write_text(block("Write the script", "python"))
        job = Command(self, block("Train", "sh"))
        job.expect_section("Train")
        job.expect("workers 4/4")
        job.press(b"k")
        job.expect_section("Kill a worker")
        job.press(b"\x03")
        job.expect_section("Stop")
        self.assertEqual(job.wait(), 130)

        listing = Command(self, block("Resume", "sh"))
        listing.expect_section("Resume")
        self.assertEqual(listing.wait(), 0)
        job = Command(self, block("Resume", "sh", 1))
        job.expect_section("Resume", 1)
        self.assertEqual(job.wait(), 0)
        self.assertNotIn("epoch 0:", job.output())
        self.assertNotIn("warning", job.output())

        (self.folder / "load.py").write_text(block("Load the model", "python"))
        export, line = block("Load the model", "sh").splitlines()
        self.assertEqual(Command(self, export).wait(), 0)
        load = Command(self, line)
        load.expect_section("Load the model")
        self.assertEqual(load.wait(), 0)
        self.assertGreater(float(load.output().split()[-1]), 0.95)  # of 0.5 by guessing
        saved, exported = torch.load(self.folder / "model.pt"), load_file(self.folder / "model.safetensors")
        self.assertEqual([name for name, tensor in saved.items() if not tensor.equal(exported[name])], [])
