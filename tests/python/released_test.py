# labels: slow each_change
"""Tests that a script of an earlier release goes on from the checkpoint that this release wrote."""

import json
import pathlib
import shutil
import unittest

from runs import RunTest

RUNS = sorted((pathlib.Path(__file__).parents[1] / "promises").glob("*/run"))


class ReleasedTest(RunTest):
    def test_a_script_of_a_release_goes_on(self):
        for run in RUNS:
            with self.subTest(run.parent.name):
                shutil.copytree(run / "checkpoints", self.folder / "checkpoints", dirs_exist_ok=True)
                before = json.loads((run / "script.json").read_text())
                epochs = before["total_data_epochs"]
                now = self.run_script(run / "train.py", "--resume", before["uid"], "--workers", "1",
                                      arguments=[str(epochs + 2)])
                self.assertEqual(now["metrics"]["epochs"], epochs + 2)
                steps = before["metrics"]["steps"]  # which the optimiser counts
                self.assertEqual(now["metrics"]["steps"], steps / epochs * (epochs + 2))

    def test_a_checkpoint_without_its_frozen_tensors_goes_on(self):
        archives = [archive for run in RUNS for archive in run.glob("frozen.tar.xz")]
        self.assertNotEqual(archives, [])
        for archive in archives:
            with self.subTest(archive.parents[1].name):
                self.setUp()
                shutil.unpack_archive(archive, self.folder)
                (checkpoint,) = self.folder.glob("checkpoints/*/*.safetensors")
                self.assertIn(b"grapevine checkpoint 3", checkpoint.read_bytes())
                now = self.run_script(archive.with_name("frozen.py"), "--resume", checkpoint.parent.name,
                                      "--workers", "1", arguments=["3"])
                self.assertEqual(now["metrics"]["base"], 7)
                self.assertLess(now["per_member"][0]["samples"], now["samples"])


if __name__ == "__main__":
    unittest.main()
