# labels: slow
"""Tests that a job overrides the options of its script."""

import unittest

from runs import RunTest

STEPS = 400  # of both workers together


class Test(RunTest):
    def test_a_job_sets_the_scaling_of_the_rate_and_the_steps_between_exchanges(self):
        report = self.run_script("overridden.py", "--workers", "2", "--set", "script.learningRateScaling=Linear",
                                 "--set", "exchange.everySteps=2", STEPS=str(STEPS))
        # Each step moves one of two models by twice the rate. Nothing of a lookahead stays in their mean. A worker's
        # first step is made with batches that it got while it may still have been alone.
        self.assertAlmostEqual(report["metrics"]["mean"], STEPS, delta=1.01)
        self.assertGreater(report["exchanges"]["completed"], STEPS / 20)
        self.assertEqual(report["warning"], "")
        self.assertRegex(report["summary"][-1], "^exchanges: every 2 steps; .*every=100000 .*everySteps=2,")


if __name__ == "__main__":
    unittest.main()
