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
                                   "more.txt": "linux-only; sys_platform == 'linux'\n-r requirements.txt\n"},
                                  "echo", "runs")
        self.assertEqual(status, 0)
        self.assertRegex(said, r"in the image: some-package<1 \(1.5 is installed\), absent, linux-only; .*\nruns\n$")

    def test_a_python_without_any_library_compares_only_names(self):
        _, said = self.start({"requirements.txt": "some-package<1\nabsent\nmac-only; sys_platform == 'darwin'\n"},
                             "true", python=(sys.executable, "-S"))
        self.assertIn("requirements.txt are missing in the image: absent; ", said)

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
        wanted = ["torch", "numpy>=1,<3", "a.b_c[x,y] ~= 1.0", "d; python_version > '3'", "e @ file:///e.zip#egg=e"]
        others = ["", "# comment \\", "--no-index", "-e .", "./local", "git+file:///x", "x-1-py3-none-any.whl",
                  "-c constraints.txt", "-r missing.txt"]
        ends = ["", "  ", " # why", " \\\n  --hash=sha256:00 \\\n  --hash=sha256:11"]
        for seed in range(200):
            chance = random.Random(seed)
            lines = chance.choices(wanted + others, k=8)
            text = "\n".join(chance.choice(["", " "]) + line + (chance.choice(ends) if line in wanted else "")
                             for line in lines)
            file = self.top / "requirements.txt"
            file.write_bytes(text.replace("\n", chance.choice(["\n", "\r\n"]))
                             .encode(chance.choice(["utf-8", "utf-8-sig", "utf-16"])))
            self.assertEqual(list(start.requirements(str(file), set())), [each for each in lines if each in wanted],
                             f"seed {seed}")

    def test_no_requirements_file_stops_the_start(self):
        words = ["torch", "a", "==", ">", "1", ";", "@", "[", "]", " ", "\n", "\\", "#", "-r", "os_name", "'x'", "~=",
                 "\0", "é", "extra", "(", ")"]
        for seed in range(500):
            file = self.top / "requirements.txt"
            file.write_text("".join(random.Random(seed).choices(words, k=12)))
            with self.subTest(seed=seed):
                list(map(start.unmet, start.requirements(str(file), set())))
        start.unmet("a; os_name ~= 'x'")


if __name__ == "__main__":
    unittest.main()
