# labels: slow each_change also_oldest
"""Tests whole jobs with values that are not finite."""

import unittest

from grapevine._weights.state import read_state
from runs import RunTest

OPTIONS = ("--workers", "1", "--set", "checkpoint.everySeconds=1", "--set", "failurePolicy.maxRestarts=0")


class Test(RunTest):
    def checkpoints(self):
        return sorted(self.folder.glob("checkpoints/*/*.safetensors"), key=lambda file: int(file.stem))

    def test_a_nan_gradient_reaches_no_checkpoint_and_the_worker_trains_on(self):
        report = self.run_script("nan_gradient.py", *OPTIONS)
        self.assertEqual(report["state"], "Succeeded")
        self.assertGreater(report["accuracy"], 0.9)
        self.assertGreaterEqual(len(self.checkpoints()), 2)
        for file in self.checkpoints():
            _, tensors = read_state(bytearray(file.read_bytes()))
            self.assertIn("optimizers.0.state.0.exp_avg", tensors)
            self.assertTrue(all(each.isfinite().all() for each in tensors.values()), file)

    def test_the_job_resumes_from_an_older_checkpoint_if_the_newest_has_a_nan(self):
        report = self.run_script("nan_gradient.py", *OPTIONS, "--set", "failurePolicy.maxRestarts=1", LEAVE_NAN="1")
        self.assertGreater(report["accuracy"], 0.9)
        self.assertRegex((self.folder / "errors").read_text(), "cannot load a checkpoint: .*_sq. is not finite")
        self.assertIn("joined: checkpoint", (self.folder / "output").read_text())


if __name__ == "__main__":
    unittest.main()
