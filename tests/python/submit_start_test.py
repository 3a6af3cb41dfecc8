"""Tests what `grapevine submit` runs in a pod before the job's command."""

import os
import pathlib
import random
import shutil
import subprocess
import sys
import tempfile
import unittest

from grapevine._cli.submit import start
from grapevine._cli.submit.folder import pack


class StartTest(unittest.TestCase):
    def setUp(self):
        scratch = tempfile.TemporaryDirectory()
        self.addCleanup(scratch.cleanup)
        self.top = pathlib.Path(scratch.name)
        for name in ("laptop", "packed", "work", "image/grapevine", "image/some_package-1.5.dist-info"):
            (self.top / name).mkdir(parents=True)
        (self.top / "image/some_package-1.5.dist-info/METADATA").write_text("Name: some-package\nVersion: 1.5\n")

    def start(self, files, *command, python=(sys.executable,)):
        for name, text in files.items():
            (self.top / "laptop" / name).write_text(text)
        (self.top / "packed" / start.ARCHIVE).write_bytes(pack(self.top / "laptop", 2**20).archive)
        with subprocess.Popen([*python, shutil.copy(start.__file__, self.top / "packed"), *command], text=True,
                              cwd=self.top / "work", stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              env={"PYTHONPATH": str(self.top / "image"), "PATH": os.defpath}) as self.process:
            said = self.process.stdout.read()
        return self.process.returncode, said

    def test_the_command_takes_over_the_process_in_the_unpacked_folder(self):
        script = "import os, sys; open('out', 'w'); print(os.getpid(), sys.argv[1:]); sys.exit(7)"
        status, said = self.start({"train.py": script}, sys.executable, "train.py", "a b", "--", "")
        self.assertEqual((status, said), (7, f"{self.process.pid} ['a b', '--', '']\n"))
        self.assertTrue((self.top / "work/out").exists())

    def test_what_the_image_lacks_is_said_before_the_command_runs(self):
        status, said = self.start({"requirements.txt": "Some.Package>=1\nsome-package<1\nabsent[x]==2\n-r more.txt\n"
                                                       "mac-only; sys_platform == 'darwin'\n",
                                   "more.txt": "linux-only; sys_platform == 'linux'\n"},
                                  "echo", "runs")
        self.assertEqual(status, 0)
        self.assertRegex(said, r"in the image: some-package<1 \(1.5 is installed\), absent, linux-only; .*\nruns\n$")

    def test_the_command_runs_if_the_requirements_cannot_be_checked(self):
        for text, options, why in (("absent", ["-S"], "No module named 'pip'"), ("-r missing.txt", [], "missing.txt"),
                                   ("--no-such-option", [], "--no-such-option")):
            status, said = self.start({"requirements.txt": text}, "echo", "runs", python=(sys.executable, *options))
            self.assertEqual(status, 0)
            self.assertRegex(said, f"(?m)^{start.PREFIX}requirements.txt is not checked, .*{why}.*\nruns\n$")

    def test_an_image_without_grapevine_ends_a_python_command_and_warns_of_others(self):
        (self.top / "image/grapevine").rmdir()
        for command, expected in (((sys.executable, "-c", "pass"), 2), (("true",), 0)):
            status, said = self.start({}, *command, python=(sys.executable, "-S"))
            self.assertEqual(status, expected)
            self.assertIn("cannot import grapevine", said)

    def test_a_command_that_the_image_lacks_is_named(self):
        self.assertEqual(self.start({}, "absent"),
                         (2, f"{start.PREFIX}absent cannot be started in the image: No such file or directory\n"))

    def test_requirements_are_found_however_the_file_is_written(self):
        wanted = {"no-a": "no-a", "no-b>=1,<3": "no-b", "no.c_d[x,y] ~= 1.0": "no.c_d", "no-e; os_name != 'x'": "no-e",
                  "no-f @ file:///f.zip#egg=f": "no-f"}
        others = ["", "# comment", "--no-index", "-e .", "./local", "git+file:///x", "-c constraints.txt", "pytest",
                  "no-g; os_name == 'x'", "no-h >>= 1"]
        ends = ["", "  ", " # why", " \\\n  --hash=sha256:00 \\\n  --hash=sha256:11"]
        (self.top / "constraints.txt").write_text("no-i==1")
        for seed in range(50):
            chance = random.Random(seed)
            lines = chance.choices([*wanted, *others], k=8)
            text = "\n".join(chance.choice(["", " "]) + line + (chance.choice(ends) if line in wanted else "")
                             for line in lines)
            file = self.top / "requirements.txt"
            file.write_bytes(text.replace("\n", chance.choice(["\n", "\r\n"]))
                             .encode(chance.choice(["utf-8", "utf-8-sig", "utf-16"])))
            self.assertEqual(list(start.unmet(str(file))), [wanted[each] for each in lines if each in wanted],
                             f"seed {seed}")


if __name__ == "__main__":
    unittest.main()
