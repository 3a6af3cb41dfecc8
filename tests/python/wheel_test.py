# labels: two_cores
"""Tests the wheel of `./dev wheel` as a user has it: in a bare environment, far from any checkout."""

import json
import os
import pathlib
import platform
import subprocess
import sys
import tempfile
import unittest
import zipfile

WHEELS = pathlib.Path(os.environ["GRAPEVINE_WHEELS"])
EPOCHS = 100  # enough for the events of the demo


def setUpModule():
    if not any(WHEELS.glob("*.whl")):
        raise unittest.SkipTest(f"no wheel in {WHEELS}: ./dev wheel")


class Installed(unittest.TestCase):
    """Has an environment with the wheel that `install` names to pip."""

    install = ()

    @classmethod
    def setUpClass(cls):
        folder = tempfile.TemporaryDirectory()
        cls.addClassCleanup(folder.cleanup)
        cls.folder = pathlib.Path(folder.name)
        cls.environment = {"HOME": folder.name, "PATH": "/usr/bin:/bin"}
        subprocess.run([sys.executable, "-m", "venv", cls.folder / "venv"], check=True)
        cls.run_there("python", "-m", "pip", "install", "--quiet", "--no-index", *cls.install)

    @classmethod
    def run_there(cls, program, *arguments):
        ended = subprocess.run([cls.folder / "venv/bin" / program, *arguments], cwd=cls.folder, env=cls.environment,
                               stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        if ended.returncode != 0:
            raise AssertionError(f"{program} {arguments}: exit status {ended.returncode}\n{ended.stdout}")
        return ended.stdout


class SmallWheelTest(Installed):
    install = ("--no-deps", *WHEELS.glob("small/*.whl"))

    def test_it_fits_any_machine_and_brings_the_packages_of_submit(self):
        [wheel] = WHEELS.glob("small/*.whl")
        self.assertRegex(wheel.name, r"^grapevine_train-[\d.]+-py3-none-any\.whl$")
        with zipfile.ZipFile(wheel) as files:
            kinds = {pathlib.Path(each).suffix for each in files.namelist() if ".dist-info/" not in each}
        self.assertEqual(kinds, {".py", ".pth", ".typed"})
        self.assertIn("\nRequires: certifi, kubernetes, pysocks, pyyaml, urllib3\n",
                      self.run_there("python", "-m", "pip", "show", "grapevine-train"))

    def test_its_description_has_no_relative_link(self):
        [metadata] = self.folder.glob("venv/lib/*/site-packages/grapevine_train-*.dist-info/METADATA")
        self.assertIn("\n# Grapevine\n", metadata.read_text())
        self.assertNotRegex(metadata.read_text(), r"\]\((?!https://)")

    def test_submit_is_its_only_command(self):
        self.assertIn("--template", self.run_there("grapevine", "submit", "--help"))
        self.assertIn("grapevine submit", self.run_there("grapevine", "--help"))
        self.assertRegex(self.run_there("grapevine", "--version"), r"^grapevine [\d.]+$")
        with self.assertRaisesRegex(AssertionError, "exit status 2\n.*small wheel"):
            self.run_there("grapevine", "demo")


class WheelTest(Installed):
    install = tuple(WHEELS.glob("*.whl"))

    def test_the_wheel_fits_other_machines(self):
        [wheel] = WHEELS.glob("*.whl")
        built_on = platform.freedesktop_os_release()
        glibc = "34" if (built_on["ID"], built_on.get("VERSION_ID")) == ("debian", "12") else r"\d+"
        self.assertRegex(wheel.name,
                         rf"^grapevine_train-[\d.]+-py3-none-manylinux_2_{glibc}_{platform.machine()}\.whl$")
        self.assertLess(wheel.stat().st_size, 40e6)

    def test_the_programs_start(self):
        self.assertIn("demo", self.run_there("grapevine", "--help"))
        self.assertIn("--", self.run_there("grapevine-worker", "--help"))

    def test_the_library_for_weights_on_the_cpu_is_beside_the_sidecar(self):
        [library] = self.folder.glob("venv/lib/*/site-packages/grapevine/bin/libgrapevine-codes.so")
        self.run_there("python", "-c", f"import ctypes; ctypes.CDLL('{library}').GrapevineEncode")

    def test_the_package_needs_no_other(self):
        self.run_there("python", "-c", "import grapevine")

    def test_submit_says_which_package_it_needs(self):
        self.assertIn("submit", self.run_there("grapevine", "--help"))
        self.assertIn("--template", self.run_there("grapevine", "submit", "--help"))
        with self.assertRaisesRegex(AssertionError, r"exit status 2\n.*pip install 'grapevine-train\[submit\]'"):
            self.run_there("grapevine", "submit", "--image", "torch", "--", "python", "train.py")

    def test_the_program_without_the_package_says_how_to_get_submit(self):
        [program] = self.folder.glob("venv/lib/*/site-packages/grapevine/bin/grapevine")
        with self.assertRaisesRegex(AssertionError, "exit status 2\n.*part of the Python package"):
            self.run_there(program, "submit", "--workers", "2", "--", "python", "train.py")

    def test_the_demo_trains(self):
        said = self.run_there("grapevine", "demo", "--set", f"training.epochs={EPOCHS}", "--report", "report.json")
        report = json.loads((self.folder / "report.json").read_text())
        self.assertEqual(report["state"], "Succeeded", said)
        self.assertGreater(report["accuracy"], 0.9)
        self.assertEqual(report["members"]["lost"], 1)


if __name__ == "__main__":
    unittest.main()
