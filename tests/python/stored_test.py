# labels: slow each_change also_oldest
"""Tests that a script resumes from the checkpoints that earlier releases wrote."""

import json
import pathlib
import shutil
import unittest

from runs import RunTest

STORED = pathlib.Path(__file__).parents[1] / "promises/stored"
RUNS = sorted(report.parent for report in STORED.glob("*/script.json"))


class StoredTest(RunTest):
    def test_the_run_of_each_release_resumes(self):
        self.assertNotEqual(RUNS, [])
        for run in RUNS:
            with self.subTest(run.name):
                shutil.copytree(run / "checkpoints", self.folder / "checkpoints", dirs_exist_ok=True)
                before = json.loads((run / "script.json").read_text())
                epochs = before["total_data_epochs"]
                now = self.run_script(STORED / "train.py", "--resume", before["uid"], "--workers", "1",
                                      arguments=[str(epochs + 2)])
                self.assertEqual(now["metrics"]["epochs"], epochs + 2)
                steps = before["metrics"]["steps"]  # which the optimiser counts
                self.assertEqual(now["metrics"]["steps"], steps / epochs * (epochs + 2))

    def test_a_checkpoint_without_its_frozen_tensors_goes_on(self):
        archives = [archive for run in RUNS for archive in run.glob("frozen.tar.xz")]
        self.assertNotEqual(archives, [])
        for archive in archives:
            with self.subTest(archive.parent.name):
                self.setUp()
                shutil.unpack_archive(archive, self.folder)
                (checkpoint,) = self.folder.glob("checkpoints/*/*.safetensors")
                (frozen,) = checkpoint.parent.glob("frozen/*")
                self.assertIn(f'"frozen":"{frozen.stem}"'.encode(), checkpoint.read_bytes())
                now = self.run_script(STORED / "frozen.py", "--resume", checkpoint.parent.name,
                                      "--workers", "1", arguments=["3"])
                self.assertEqual(now["metrics"]["base"], 7)
                self.assertLess(now["per_member"][0]["samples"], now["samples"])


if __name__ == "__main__":
    unittest.main()
