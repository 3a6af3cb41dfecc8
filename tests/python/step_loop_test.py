"""Tests whole jobs of a hand-written loop by steps. steps_test.py has the exact steps of all other cases."""

import unittest

import torch

from runs import RunTest


class Test(RunTest):
    def train(self, steps, workers, **environment):
        """Returns the report, the steps at which the script has saved, and those that it has made."""
        for file in (self.folder / "saved", self.folder / "steps", *(self.folder / "trained").iterdir()):
            file.unlink(missing_ok=True)
        report = self.run_script("by_steps.py", "--workers", str(workers), STEPS=str(steps), MEMBERS=str(workers),
                                 **environment)
        made = self.folder / "steps"
        return report, list(map(int, self.saved())), list(map(int, made.read_text().split())) if made.exists() else []

    def test_one_series_of_checkpoints_although_the_chief_is_killed_and_the_script_resumes(self):
        report, saved, made = self.train(400, 3, KILL_AT="200")
        self.assertEqual((report["samples"], report["members"]["lost"]), (400, 1))
        self.assertEqual(saved, list(range(0, 401, 50)))
        self.assertEqual((min(made), max(made), made.count(399)), (0, 399, 1))
        self.assertLess(report["loss"], 1e-4)
        model = torch.load(self.folder / "latest.pt")["model"]
        torch.testing.assert_close(model["weight"], torch.ones(1, 4), atol=0.01, rtol=0)

        report, saved, made = self.train(600, 3)
        self.assertEqual((saved, len(made), min(made), max(made)), (list(range(400, 601, 50)), 200, 400, 599))

        report, saved, made = self.train(600, 1)  # nothing is left to do
        self.assertEqual((saved, made), ([600], []))


if __name__ == "__main__":
    unittest.main()
