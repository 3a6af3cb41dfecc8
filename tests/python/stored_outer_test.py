# labels: slow each_change
"""Tests a checkpoint that has the state of `outer`, an option of `join` up to release 0.5.0."""

import pathlib
import shutil
import unittest

import torch

import grapevine
from runs import RunTest

STORED = pathlib.Path(__file__).parents[1] / "promises/stored/outer"
(CHECKPOINT,) = STORED.glob("checkpoints/*/*.safetensors")
WEIGHT = 71.50048828125  # the result of the job that wrote it


class StoredOuterTest(RunTest):
    def test_it_loads_into_a_model(self) -> None:
        self.assertIn(b"outer.momentum.weight", CHECKPOINT.read_bytes())
        grapevine.load_checkpoint(model := torch.nn.Linear(1, 1, bias=False), CHECKPOINT)
        self.assertEqual(model.weight.item(), WEIGHT)

    def test_a_job_resumes_with_its_weights_and_the_momentum_of_its_optimizer(self) -> None:
        shutil.copytree(STORED / "checkpoints", self.folder / "checkpoints")
        report = self.run_script(STORED / "train.py", "--resume", CHECKPOINT.parent.name, "--workers", "1",
                                 arguments=["7"])
        self.assertAlmostEqual(report["metrics"]["weight"], WEIGHT + 10 * 2, places=4)


if __name__ == "__main__":
    unittest.main()
