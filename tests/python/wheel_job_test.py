# labels: slow two_cores also_oldest
"""Trains the tutorial's script with the wheel, which pip installs beside this Python's PyTorch."""

import json
import pathlib
import site
import unittest

import wheel_test
from tutorial_test import block
from wheel_test import setUpModule  # noqa: F401


class Test(wheel_test.Installed):
    install = wheel_test.WheelTest.install

    def test_four_workers_learn(self):
        [packages] = self.folder.glob("venv/lib/*/site-packages")
        (packages / "pytorch.pth").write_text("\n".join(site.getsitepackages()))
        (self.folder / "train.py").write_text(block("Write the script", "python"))
        said = self.run_there("grapevine", "run", "--workers", "4", "--report", "report.json", "--",
                              packages.parents[2] / "bin/python", "train.py")
        report = json.loads(pathlib.Path(self.folder, "report.json").read_text())
        self.assertGreater(report["accuracy"], 0.95, said)
        self.assertEqual((report["members"]["joined"], report["members"]["lost"]), (4, 0), said)
        self.assertNotIn("is tested with", said)


if __name__ == "__main__":
    unittest.main()
