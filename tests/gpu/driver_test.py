"""Tests which drivers the worker with CUDA refuses. usage: driver_test.py GRAPEVINE"""

import json
import os
import pathlib
import subprocess
import sys
import tempfile
import unittest

import old_driver

GRAPEVINE = sys.argv.pop(1)
DIGITS = pathlib.Path(__file__).parents[2] / "examples/digits.yaml"


class Test(unittest.TestCase):
    def report(self, *options):
        with tempfile.TemporaryDirectory() as name:
            folder = pathlib.Path(name)
            command = [GRAPEVINE, "run", DIGITS, "--set", "training.epochs=3", "--report", "report.json", *options]
            subprocess.run(command, cwd=folder, env={**os.environ, "LD_LIBRARY_PATH": old_driver.make(folder)},
                           timeout=120)
            return json.loads((folder / "report.json").read_text())

    def test_an_old_driver_fails_the_job(self):
        report = self.report()
        self.assertEqual((report["state"], report["samples"]), ("Failed", 0))
        self.assertRegex(report["message"], r"driver must be 580 \(CUDA 13.0\) or newer, got .* \(CUDA 12.8\)")

    def test_the_cpu_needs_no_driver(self):
        self.assertEqual(self.report("--set", "training.device=CPU")["state"], "Succeeded")


if __name__ == "__main__":
    unittest.main()
